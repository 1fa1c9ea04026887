//! Drops calls on `sqlx` connections and pools at each await point, with the library's cases.

#[path = "../../../awa/tests/it/drops/harness.rs"]
mod harness;
#[path = "../../../awa/tests/it/drops/transactions.rs"]
mod transactions;

use awa::Client;
use awa_devpg::Server;

use harness::Observer;

/// Migrates `schema`, and returns its client, its observer and the URL for `sqlx`.
async fn install(schema: &str) -> (Client, Observer, String) {
    let url = Server::shared().unwrap().url();
    awa::migrate(url, schema).await.unwrap();
    let client = Client::connect(url, schema).await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    (client, Observer::new(url, schema).await, crate::common::url(url))
}

macro_rules! suite {
    ($version:ident, $core:ident, $postgres:ident) => {
        mod $version {
            use awa_driver::{Begin, Executor};
            use awa_sqlx::Sqlx;
            use $core::connection::Connection as _;
            use $core::executor::Executor as _;
            use $core::row::Row as _;
            use $postgres::{PgConnection, PgPool, PgPoolOptions};

            use crate::drops::install;
            use crate::drops::transactions::{
                Attempts, Caller, Connection, drop_in_handler, drop_in_transaction,
            };

            impl Caller for PgConnection {
                async fn query(&mut self, sql: &'static str) -> Option<String> {
                    self.fetch_all(sql).await.unwrap().last().and_then(|row| row.get(0))
                }

                fn source(&mut self) -> impl Begin {
                    Sqlx(self)
                }

                async fn forget_statements(&mut self) {
                    self.clear_cached_statements().await.unwrap();
                }
            }

            impl Connection for PgConnection {
                fn executor(&mut self) -> impl Executor {
                    Sqlx(self)
                }
            }

            impl Caller for PgPool {
                async fn query(&mut self, sql: &'static str) -> Option<String> {
                    self.acquire().await.unwrap().query(sql).await
                }

                fn source(&mut self) -> impl Begin {
                    Sqlx(&*self)
                }

                /// The connection's suite covers preparing.
                async fn forget_statements(&mut self) {}
            }

            #[tokio::test]
            #[ignore = "large"]
            async fn dropped_calls_leave_connections_and_pools_sound() {
                let (client, observer, url) =
                    install(concat!("drops_", stringify!($version))).await;
                let mut connection = PgConnection::connect(&url).await.unwrap();
                drop_in_transaction(&client, &observer, &mut connection).await;
                let mut attempts = Attempts::start(&client).await;
                drop_in_handler(&mut attempts, &observer, &mut connection).await;
                let mut pool = PgPoolOptions::new().max_connections(1).connect(&url).await.unwrap();
                drop_in_handler(&mut attempts, &observer, &mut pool).await;
            }
        }
    };
}

suite!(v0_8, sqlx_core_0_8, sqlx_postgres_0_8);
suite!(v0_9, sqlx_core_0_9, sqlx_postgres_0_9);
