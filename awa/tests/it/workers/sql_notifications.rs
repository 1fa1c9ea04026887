//! Notifications that SQL producers send with their own commit.

use awa::Worker;
use awa::engine::SchemaName;
use awa::engine::ask::LockLane;
use awa_driver::listen::{Listener, Listening, Notified};
use awa_driver::{Access, Connector, Sql};

use crate::common::faults::{private, soon};
use crate::common::{self, Bench, Staged, WAIT_MAX};

const ENQUEUE: &str = "select S.enqueue('q', 'k')";

struct Observed {
    bench: Bench,
    listener: Listener,
}

impl Observed {
    async fn of(bench: Bench) -> Self {
        let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
        let connector = Connector::from_text(&bench.url).unwrap();
        let Listening::Started(listener) =
            Listener::start(&connector, &sql, WAIT_MAX).await.unwrap()
        else {
            panic!("the connection is direct");
        };
        Self { bench, listener }
    }

    /// Runs `script` with a fresh throttle, and returns the lane of each notification that it caused.
    async fn notified_by(&mut self, script: &str) -> Vec<i64> {
        self.bench.execute("select setval('S.notify_seq', 1)").await;
        self.bench.execute(script).await;
        // An unthrottled notification marks the end.
        self.bench.execute("select S.notify_workers('q')").await;
        let mut lanes = Vec::new();
        loop {
            let received = soon("a notification", self.listener.receive()).await.unwrap();
            match received.notified {
                Notified::Lanes(named) if received.is_throttled => {
                    lanes.extend(named.iter().map(|lane| lane.0))
                }
                Notified::Lanes(_) => return lanes,
                Notified::Cancel(worker) => panic!("{worker:?}"),
            }
        }
    }
}

#[tokio::test]
async fn a_committed_job_notifies_unless_that_could_harm_the_producer() {
    let mut observed = Observed::of(Bench::new().await).await;
    let lane = observed.bench.lane().await.0;
    for (script, notifies) in [
        (ENQUEUE.to_owned(), true),
        ("select S.enqueue_job('q', 'k', key => 'a')".to_owned(), true),
        ("select S.enqueue_job('q', 'k', key => 'a')".to_owned(), false),
        ("select S.enqueue('q', 'k', run_at => now() + '1 h')".to_owned(), false),
        (format!("begin; {ENQUEUE}; rollback"), false),
        (format!("set local lock_timeout = '1s'; {ENQUEUE}"), false),
        (format!("set local awa.notify = off; {ENQUEUE}"), false),
        (format!("set local awa.notify = on; {ENQUEUE}"), true),
        (
            format!(
                "begin; savepoint s; {ENQUEUE}; rollback to s; select pg_sleep(0.06); {ENQUEUE}; commit"
            ),
            true,
        ),
    ] {
        assert_eq!(
            observed.notified_by(&script).await,
            Vec::from_iter(notifies.then_some(lane)),
            "{script}"
        );
    }
}

#[tokio::test]
async fn an_invalid_setting_is_named() {
    let bench = Bench::new().await;
    let script = bench.spelled(&format!("set local awa.notify = of; {ENQUEUE}"));
    let error = bench.sql.batch_execute(&script).await.unwrap_err();
    let message = error.as_db_error().unwrap().message();
    assert_eq!(message, "the setting awa.notify is \"of\"; it must be on or off");
}

#[tokio::test]
async fn a_transaction_that_enqueues_can_be_prepared() {
    let server = private(&[("max_prepared_transactions", "1")]);
    let bench = Bench::on(&server).await;
    bench.execute(&format!("begin; {ENQUEUE}; prepare transaction 'p'")).await;
    bench.execute("commit prepared 'p'").await;
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);
}

#[tokio::test]
async fn a_commit_that_skips_the_standby_does_not_notify() {
    let server =
        private(&[("synchronous_standby_names", "absent"), ("synchronous_commit", "local")]);
    let mut observed = Observed::of(Bench::on(&server).await).await;
    assert_eq!(observed.notified_by(ENQUEUE).await.len(), 0);
}

#[tokio::test]
async fn a_busy_queue_is_throttled_and_a_quiet_one_is_not() {
    let mut observed = Observed::of(Bench::new().await).await;
    observed.bench.client.declare_queue("quiet", 1).await.unwrap();
    let lanes = observed
        .notified_by(
            "do $$ begin for n in 1 .. 200 loop
               perform S.enqueue(case n when 100 then 'quiet' else 'q' end, 'k');
               commit;
             end loop; end $$",
        )
        .await;
    let busy = observed.bench.lane().await.0;
    assert_eq!(lanes.iter().filter(|lane| **lane != busy).count(), 1);
    let intervals = "select 2 + ceil(20 * extract(epoch from clock_timestamp() - min(created_at))) from S.ready_entries";
    let allowed = usize::try_from(observed.bench.number(intervals).await).unwrap();
    assert!(
        (2..=allowed + 1).contains(&lanes.len()),
        "{} notifications in {allowed} intervals",
        lanes.len()
    );
}

#[tokio::test]
async fn a_long_transaction_leaves_the_throttle_to_others() {
    let mut observed = Observed::of(Bench::new().await).await;
    let long = common::connect_to(&observed.bench).await;
    let enqueue = observed.bench.spelled(ENQUEUE);
    long.batch_execute(&format!("begin; {enqueue}")).await.unwrap();
    observed.bench.execute("select setval('S.notify_seq', 1)").await;
    long.batch_execute(&enqueue).await.unwrap();
    assert_eq!(observed.bench.number("select last_value from S.notify_seq").await, 1);
    assert_eq!(observed.notified_by(ENQUEUE).await.len(), 1);
}

#[tokio::test]
async fn a_producer_needs_no_privilege_to_notify() {
    let mut observed = Observed::of(Bench::new().await).await;
    let bench = &observed.bench;
    common::make_role(&bench.sql, "notifying_producer").await;
    common::grant(&bench.sql, &bench.schema, "notifying_producer", Access::Producer).await;
    let script = format!("set local role notifying_producer; {ENQUEUE}");
    assert_eq!(observed.notified_by(&script).await.len(), 1);
    observed
        .bench
        .execute("revoke execute on function S.announce_job from public, notifying_producer")
        .await;
    assert_eq!(observed.notified_by(&script).await.len(), 0);
    assert_eq!(observed.bench.client.counts("q").await.unwrap().available, 2);
}

/// The lane is empty, so no poll leads to a claim; and it is locked, so the claim can be seen waiting.
#[tokio::test(flavor = "multi_thread")]
async fn a_notification_makes_a_worker_claim() {
    let bench = Bench::new().await;
    let lane = bench.lane().await;
    let (holding, mut gate) = Staged::stopped(LockLane { lane });
    let client = bench.client.clone();
    let holding = tokio::spawn(async move { client.run(holding).await });
    gate.reached().await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let listening = "select count(*) from pg_stat_activity
         where datname = current_database() and state = 'idle' and query like 'listen %'";
    bench.until(listening, |n| n == 1).await;
    assert_eq!(bench.ungranted().await, 0);
    bench.execute(&format!("select S.announce_job({})", lane.0)).await;
    bench.blocked(1).await;
    gate.open();
    holding.await.unwrap().unwrap().unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();
}
