//! Calls on a caller's tokio-postgres connection.

use awa::Prepared;
use awa::engine::Executor;
use awa::tokio_postgres::{Client, SimpleQueryMessage};
use awa_driver::Begin;

use super::harness::Observer;
use super::transactions::{Attempts, Caller, Connection, drop_in_handler, drop_in_transaction};
use crate::common::{Bench, connect_to};

async fn query(client: &Client, sql: &str) -> Option<String> {
    client.simple_query(sql).await.unwrap().iter().rev().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    })
}

impl Caller for Client {
    async fn query(&mut self, sql: &'static str) -> Option<String> {
        query(self, sql).await
    }

    fn source(&mut self) -> impl Begin {
        self
    }

    async fn forget_statements(&mut self) {}
}

impl Connection for Client {
    fn executor(&mut self) -> impl Executor {
        &*self
    }
}

impl Caller for (Client, Prepared) {
    async fn query(&mut self, sql: &'static str) -> Option<String> {
        query(&self.0, sql).await
    }

    fn source(&mut self) -> impl Begin {
        (&mut self.0, &mut self.1)
    }

    async fn forget_statements(&mut self) {
        self.1 = Prepared::default();
    }
}

impl Connection for (Client, Prepared) {
    fn executor(&mut self) -> impl Executor {
        self.1.on(&self.0)
    }
}

async fn drop_all<C: Connection>(wrap: impl FnOnce(Client) -> C) {
    let bench = Bench::new().await;
    let observer = Observer::new(&bench.url, &bench.schema).await;
    let mut connection = wrap(connect_to(&bench).await);
    drop_in_transaction(&bench.client, &observer, &mut connection).await;
    drop_in_handler(&mut Attempts::start(&bench.client).await, &observer, &mut connection).await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn dropped_calls_leave_the_callers_connection_sound() {
    drop_all(|client| (client, Prepared::default())).await;
}

mod slow {
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn dropped_calls_leave_a_connection_without_a_statement_cache_sound() {
        super::drop_all(|client| client).await;
    }
}
