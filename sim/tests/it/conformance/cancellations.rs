//! A cancellation can hit BEGIN, and PostgreSQL then runs any pipelined statements outside a transaction.

use std::sync::atomic::{AtomicU32, Ordering};

use awa::engine::Step;
use awa::{Client, JobState, Prepared, Selection, tokio_postgres};
use awa_devpg::Server;
use awa_driver::{Answers, Executor, Statement};

use super::*;

/// A driver that sends the start of each transaction twice, first with a BEGIN that fails.
struct Cancelling {
    url: String,
    calls_functions: bool,
}

struct Session {
    client: tokio_postgres::Client,
    prepared: Prepared,
    calls_functions: bool,
}

/// An executor that replaces the statements with a given prefix.
struct Replacing<E> {
    executor: E,
    prefix: &'static str,
    script: &'static str,
}

const CANCELLED: &str = "do 'begin raise query_canceled; end'";
const CHECKED_COMMIT: &str =
    "do $$ begin assert current_setting('statement_timeout') = '0'; end $$; commit";

/// The number of flushes that had a time limit.
static LIMITED: AtomicU32 = AtomicU32::new(0);

impl<E: Executor> Executor for Replacing<E> {
    type Row = E::Row;

    async fn execute(&mut self, mut statements: Vec<Statement>) -> Answers<E::Row> {
        for statement in statements.iter_mut().filter(|s| s.sql.starts_with(self.prefix)) {
            *statement = Statement::script(self.script);
        }
        self.executor.execute(statements).await
    }

    fn needs_transaction(&self, _: &Statement) -> bool {
        true
    }
}

impl Driver for Cancelling {
    fn acquire(&self, _: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async { Ok(self.connect(Duration::ZERO).await? as _) })
    }

    fn connect(&self, _: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(async {
            let client = Connector::from_text(&self.url)?.connect().await?.into_client();
            // At this level, `WriteSteps` must store nothing without BEGIN.
            client
                .batch_execute("set default_transaction_isolation = 'repeatable read'")
                .await
                .unwrap();
            let (prepared, calls_functions) = (Prepared::default(), self.calls_functions);
            Ok(Box::new(Session { client, prepared, calls_functions }) as _)
        })
    }
}

impl Connection for Session {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(async move {
            let functions = flush.sql().through_functions();
            let flush = if self.calls_functions { flush.rendered_by(&functions) } else { flush };
            // These may be stored without BEGIN, and would then get another reply than the model's.
            let is_idempotent =
                matches!(flush.steps(), [Step::Beat { .. } | Step::PromoteDue { .. }, ..]);
            if flush.begins() && !flush.steps().is_empty() && !is_idempotent {
                let cancelling =
                    Replacing { executor: &self.client, prefix: "begin", script: CANCELLED };
                let error = flush.send(cancelling).await.unwrap_err();
                assert_eq!(error.to_string(), "begin failed");
            }
            if let [Step::LimitTime { .. }, ..] = flush.steps() {
                LIMITED.fetch_add(1, Ordering::Relaxed);
            }
            let executor = self.prepared.on(&self.client);
            flush.send(Replacing { executor, prefix: "commit", script: CHECKED_COMMIT }).await
        })
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        Box::pin(async { Ok(TextRow::all(self.client.simple_query(text).await?)) })
    }

    fn discard(&mut self) {}
}

fn suite(calls_functions: bool) -> Conformance {
    Conformance::new(move |url| async move { Cancelling { url, calls_functions } })
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_cancelled_begin_changes_no_history() {
    suite(false).only("histories").histories(2).run().await.unwrap();
}

#[test]
#[ignore = "slow tier"]
fn pipelined_writes_do_nothing_after_a_cancelled_begin() {
    let lines = "beat 1; enqueue 5 a/2; claim a/2 1; complete all; claim a/2 2; complete all; \
        work rows=20; record kind=Step suspends=false; steps; fail any 0; hand back all; \
        limit running=2; work; fill; complete all; work; complete all; work";
    let ops = Vec::from_iter(lines.split("; ").map(|line| line.parse().unwrap()));
    for calls_functions in [false, true] {
        let (_, played) = conform(Mutation::None, suite(calls_functions).on_postgres(), &ops);
        played.unwrap_or_else(|wrong| panic!("{wrong}"));
    }
}

/// A timeout that expires late in COMMIT cancels the next statement, which is another operation's BEGIN.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_search_commits_without_a_timeout() {
    let url = Server::shared().unwrap().url().to_owned();
    let mut link = Connector::from_text(&url).unwrap().connect().await.unwrap();
    awa_driver::migrate(&mut link, &SchemaName::new("searched").unwrap()).await.unwrap();
    link.batch_execute("select setval('searched.position_seq', 5000)").await.unwrap();
    let driver = Cancelling { url, calls_functions: false };
    let client = Client::with_driver(driver, "searched").await.unwrap();
    let listing = client.jobs(Selection::all().state(JobState::Failed)).list(50);
    let mut search = listing.in_steps(Duration::from_secs(600)).await.unwrap();
    search.advance().await.unwrap();
    assert_eq!(search.reached(), None);
    assert!(LIMITED.load(Ordering::Relaxed) > 0);
}
