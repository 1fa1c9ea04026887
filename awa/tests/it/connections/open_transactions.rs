//! A driver that does not pipeline tells a transaction that the application left open from one that a pooler's Parse began.

use awa::tokio_postgres;
use awa_core::ops::EnqueueAll;
use awa_devpg::proxy::{Direction, Flow};
use awa_driver::core::{Kind, NewJob, SchemaName};
use awa_driver::{
    Answers, BoxFuture, Checkout, ClientError, Connection, Error, Executor, Flush, Flushed, Sql,
    Statement, TextRow,
};
use tracing::level_filters::LevelFilter;

use crate::common::faults::Faulty;
use crate::common::log::Log;
use crate::common::{SCHEMA, WAIT_MAX};

const WARNING: &str = "the application left open";

/// Behaves like sqlx behind a PgBouncer whose server connection lacks the statement: a Parse precedes each Bind.
struct ParsesFirst<'a>(&'a tokio_postgres::Client);

impl<'a> Executor for ParsesFirst<'a> {
    type Row = <&'a tokio_postgres::Client as Executor>::Row;

    async fn execute(&mut self, statements: Vec<Statement>) -> Answers<Self::Row> {
        Executor::execute(&mut self.0, statements).await
    }

    fn pipelines(&self) -> bool {
        false
    }

    async fn send_script(&mut self, script: &str) -> Result<Vec<TextRow>, ClientError> {
        Ok(TextRow::all(self.0.simple_query(script).await?))
    }
}

impl Connection for ParsesFirst<'_> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(flush.send(ParsesFirst(self.0)))
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        Box::pin(self.send_script(text))
    }

    fn discard(&mut self) {}
}

async fn enqueue(faulty: &Faulty, client: &tokio_postgres::Client) -> Result<(), Error> {
    let lane = faulty.bench.lane().await;
    let kind = Kind::new("k").unwrap();
    let job = NewJob::new(lane, kind, "1".to_owned(), 1, None).unwrap();
    let sql = Sql::new(SchemaName::new(SCHEMA).unwrap());
    let mut checkout = Checkout::new(Box::new(ParsesFirst(client)), &sql, WAIT_MAX);
    checkout.run(EnqueueAll::new(vec![job], Vec::new()).unwrap()).await?.unwrap();
    Ok(())
}

async fn stored(faulty: &Faulty) -> i64 {
    faulty.bench.number("select count(*) from S.ready_entries").await
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_a_transaction_that_was_left_open_is_reported_and_committed() {
    let faulty = Faulty::new().await;
    let client = awa::connect(&faulty.url).await.unwrap();
    let (log, _guard) = Log::start(LevelFilter::WARN);
    enqueue(&faulty, &client).await.unwrap();
    assert_eq!((stored(&faulty).await, log.count(WARNING)), (1, 0));

    client.batch_execute("begin").await.unwrap();
    enqueue(&faulty, &client).await.unwrap();
    client.batch_execute("rollback").await.unwrap();
    assert_eq!((stored(&faulty).await, log.count(WARNING)), (2, 1));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_outcome_is_unknown_if_the_check_for_a_transaction_fails() {
    let faulty = Faulty::new().await;
    let client = awa::connect(&faulty.url).await.unwrap();
    faulty.proxy.on(Direction::ToServer, |message| message.tag() == 'Q', Flow::Cut);
    let error = enqueue(&faulty, &client).await.unwrap_err();
    assert!(error.is_outcome_unknown(), "{error:#}");
    assert_eq!(stored(&faulty).await, 1);
}
