//! Crashes and contention around prune.

use std::sync::Arc;
use std::time::Duration;

use awa::Client;
use awa_core::ops::{Ended, Lost, Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{Operation, Reply, Ring, Span, Step, Transaction, Window};

use crate::common;
use crate::common::Bench;

/// Runs an operation, and an interruption after its `at`-th flush.
#[derive(Clone)]
struct Interrupted<O> {
    operation: O,
    at: usize,
    interrupt: Arc<dyn Fn() + Send + Sync>,
}

impl<O: Operation> Operation for Interrupted<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        let Self { operation, at, interrupt } = self;
        operation.run(&mut Interrupting { tx, flushes: 0, at, interrupt }).await
    }
}

struct Interrupting<'a, T> {
    tx: &'a mut T,
    flushes: usize,
    at: usize,
    interrupt: Arc<dyn Fn() + Send + Sync>,
}

impl<T: Transaction> Transaction for Interrupting<'_, T> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        let replies = self.tx.flush(steps, commits).await?;
        self.flushes += 1;
        if self.flushes == self.at {
            (self.interrupt)();
        }
        Ok(replies)
    }
}

/// Ends every other session of the database, and waits until they are gone.
fn kill_others(sql: &awa::tokio_postgres::Client) {
    let kill = "select pg_terminate_backend(pid) from pg_stat_activity
                 where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend'";
    let left = "select count(*) from pg_stat_activity
                 where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend'";
    tokio::task::block_in_place(|| {
        tokio::runtime::Handle::current().block_on(async {
            sql.query(kill, &[]).await.unwrap();
            while sql.query_one(left, &[]).await.unwrap().get::<_, i64>(0) > 0 {
                common::pause().await;
            }
        });
    });
}

/// H26, R032-12: the backend is killed before each turn of a prune with carry. The old state stays whole,
/// counts are exact, and the prune after it does the whole work; after the last turn the new state stands.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_prune_that_dies_leaves_the_old_or_the_new_state() {
    let floor = Floor::new(Span::from_secs(3600));
    let mut died = 0;
    for at in 1.. {
        let bench = Bench::new().await;
        bench.fail(3).await;
        bench.enqueue(2).await;
        bench.complete(2).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
        let before = bench.client.counts("q").await.unwrap();
        let Bench { client, sql, schema, granted_url, .. } = bench;
        let sql = Arc::new(sql);
        let killer = Arc::clone(&sql);
        let interrupt: Arc<dyn Fn() + Send + Sync> = Arc::new(move || kill_others(&killer));
        let operation = Prune::oldest(Ring::Queue, floor);
        let result = client.run(Interrupted { operation, at, interrupt }).await;
        // Other sessions of the client were ended as well, and it may not know that yet.
        let client = Client::connect(&granted_url, &schema).await.unwrap();
        let after = client.counts("q").await.unwrap();
        match result {
            Err(error) => {
                died += 1;
                assert!(error.is_connection(), "turn {at}: {error:#}");
                assert_eq!(after, before, "turn {at}");
                let again = client.prune_oldest(Duration::from_secs(3600)).await.unwrap();
                assert!(
                    matches!(
                        again,
                        PruneOutcome::Pruned { carried_failed_rows: 3, folded_other: 2, .. }
                    ),
                    "turn {at}: {again}"
                );
            }
            Ok(outcome) => {
                // The interrupt came after COMMIT, or never.
                let outcome = outcome.unwrap();
                assert!(matches!(outcome, PruneOutcome::Pruned { carried_failed_rows: 3, .. }));
                assert_eq!((after.failed, after.pruned_other), (3, 2));
                break;
            }
        }
    }
    assert_eq!(died, 7, "a prune with carry has eight turns");
}

/// H23, R032-14: while prune waits to keep writers out, a producer commits into the slot: the gates are
/// seen again, and the slot is skipped with the job in it.
#[tokio::test(flavor = "multi_thread")]
async fn what_commits_while_prune_waits_is_seen() {
    let bench = Bench::new().await;
    let mut slow = common::connect_to(&bench).await;
    let producing = slow.transaction().await.unwrap();
    let id = bench.client.enqueue_many(vec![common::job(1)]).tx(&producing).await.unwrap()[0];
    bench.client.rotate(Ring::Queue).await.unwrap();
    let pruning = tokio::spawn({
        let client = bench.client.clone();
        async move {
            let patient = std::num::NonZeroU32::new(60_000).unwrap();
            let prune = Prune::oldest(Ring::Queue, Floor::DEFAULT).waiting(patient);
            client.run(prune).await.unwrap().unwrap()
        }
    });
    let waits = format!(
        "select count(*) from pg_locks l join pg_class c on c.oid = l.relation
          where not l.granted and l.mode = 'ShareLock' and c.relname = 'ready_entries_0'
            and c.relnamespace = to_regnamespace('{}')",
        bench.schema
    );
    bench.until(&waits, |n| n > 0).await;
    producing.commit().await.unwrap();
    let outcome = pruning.await.unwrap();
    assert!(
        matches!(outcome, PruneOutcome::SkippedActive { slot: awa_core::Slot(0), witness, .. } if witness == id.0),
        "{outcome}"
    );
    assert_eq!(bench.claim(1).await[0].receipt.job, id);
}

/// H62: one producer stays open while others enqueue and are claimed. The evidence that a claim
/// must read again never reaches back to the open producer; its own job is found when it commits.
#[tokio::test]
async fn an_open_producer_costs_claims_nothing() {
    let bench = Bench::new().await;
    let mut slow = common::connect_to(&bench).await;
    let producing = slow.transaction().await.unwrap();
    let id = bench.client.enqueue_many(vec![common::job(0)]).tx(&producing).await.unwrap()[0];
    let mut window = Window::default();
    for n in 1..=40 {
        bench.enqueue(50).await;
        let (jobs, next) = bench.claim_from(window, 50).await;
        window = next;
        assert_eq!(jobs.len(), 50);
        // Positions ascend by 50 a round; the open producer's is the first of all. The last
        // claim's snapshot may be of no use yet if a transaction on the server got an id just before it.
        let low = window.low(window.seen.as_ref().unwrap()).0;
        assert!(low > 50 * (n - 3), "round {n}: looks back to {low}");
        assert!(window.samples.len() <= awa_core::limits::SAMPLES_KEPT_MAX);
    }
    producing.commit().await.unwrap();
    let (jobs, next) = bench.claim_from(window, 50).await;
    assert_eq!(jobs.iter().map(|j| j.receipt.job).collect::<Vec<_>>(), [id]);
    let (jobs, _) = bench.claim_from(next, 50).await;
    assert!(jobs.is_empty());
}
