//! Notifications that SQL producers send with their own commit.

use awa::Worker;
use awa_core::SchemaName;
use awa_core::ask::LockLane;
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
        self.received().await.into_iter().map(|(lane, _)| lane).collect()
    }

    /// The lanes that were announced since the last call, and whether each stood for all lanes.
    async fn received(&mut self) -> Vec<(i64, bool)> {
        // A notification without lanes marks the end.
        self.bench.execute(&format!("notify {}", channel(&self.bench))).await;
        let mut lanes = Vec::new();
        loop {
            let received = soon("a notification", self.listener.receive()).await.unwrap();
            match received.notified {
                Notified::Lanes(named) if named.is_empty() => return lanes,
                Notified::Lanes(named) => {
                    lanes.extend(named.iter().map(|lane| (lane.0, received.covers_all_lanes)));
                }
                Notified::Cancel(worker) => panic!("{worker:?}"),
            }
        }
    }
}

fn channel(bench: &Bench) -> String {
    let listen = Sql::new(SchemaName::new(&bench.schema).unwrap()).listen();
    listen.split([' ', ';']).nth(1).unwrap().to_owned()
}

#[tokio::test]
#[ignore = "slow tier"]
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
        (format!("{ENQUEUE}; set local lock_timeout = '1s'"), false),
        (format!("begin; {ENQUEUE}; set transaction read only; commit"), false),
        (format!("set local awa.notify = off; {ENQUEUE}"), false),
        (format!("set local awa.notify = on; {ENQUEUE}"), true),
        (format!("begin; savepoint s; {ENQUEUE}; rollback to s; {ENQUEUE}; commit"), true),
    ] {
        assert_eq!(
            observed.notified_by(&script).await,
            Vec::from_iter(notifies.then_some(lane)),
            "{script}"
        );
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_invalid_setting_is_named() {
    let bench = Bench::new().await;
    let script = bench.spelled(&format!("set local awa.notify = of; {ENQUEUE}"));
    let error = bench.sql.batch_execute(&script).await.unwrap_err();
    let message = error.as_db_error().unwrap().message();
    assert_eq!(message, "the setting awa.notify is \"of\"; it must be on or off");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_transaction_that_enqueues_can_be_prepared() {
    let server = private(&[("max_prepared_transactions", "1")]);
    let bench = Bench::on(&server).await;
    bench.execute(&format!("begin; {ENQUEUE}; prepare transaction 'p'")).await;
    bench.execute("commit prepared 'p'").await;
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_commit_that_skips_the_standby_does_not_notify() {
    let server =
        private(&[("synchronous_standby_names", "absent"), ("synchronous_commit", "local")]);
    let mut observed = Observed::of(Bench::on(&server).await).await;
    assert_eq!(observed.notified_by(ENQUEUE).await.len(), 0);
}

#[tokio::test]
#[ignore = "slow tier"]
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
#[ignore = "slow tier"]
async fn a_long_transaction_leaves_the_throttle_to_others() {
    let mut observed = Observed::of(Bench::new().await).await;
    let long = common::connect_to(&observed.bench).await;
    long.batch_execute(&observed.bench.spelled(&format!("begin; {ENQUEUE}"))).await.unwrap();
    observed.bench.execute(ENQUEUE).await;
    assert_eq!(observed.received().await.len(), 1);

    // Firing the trigger early takes the notifications of that second only.
    let early =
        "select pg_sleep(0.06); set constraints S.announce_row immediate; select pg_sleep(1)";
    long.batch_execute(&observed.bench.spelled(early)).await.unwrap();
    assert_eq!(observed.notified_by(ENQUEUE).await.len(), 1);
}

/// No standby ever connects, so each commit stays where a distant standby would keep it for a moment.
#[tokio::test]
#[ignore = "slow tier"]
async fn commits_wait_for_the_standby_together_and_the_next_notification_covers_them() {
    let server =
        private(&[("synchronous_standby_names", "absent"), ("synchronous_commit", "local")]);
    let mut observed = Observed::of(Bench::on(&server).await).await;
    let bench = &observed.bench;
    bench.execute("select S.declare_queue('q' || n) from generate_series(1, 6) as n").await;
    let committing = "from pg_stat_activity where wait_event in ('SyncRep', 'object')";
    let second = "(floor(extract(epoch from clock_timestamp()) * 20)::bigint & 65535) / 20";
    let begun = bench.number(second).await;
    let mut commits = tokio::task::JoinSet::new();
    for (n, call) in
        (1..=6).zip(["enqueue('q#', 'k')", r#"track('{"queue": "q#", "kind": "k"}')"#].repeat(3))
    {
        let script =
            format!("set synchronous_commit = on; select S.{call}").replace('#', &n.to_string());
        let (session, script) = (common::connect_to(bench).await, bench.spelled(&script));
        commits.spawn(async move { session.batch_execute(&script).await.unwrap() });
        bench.until(&format!("select count(*) {committing}"), |waiting| waiting == n).await;
    }
    // The first commit of each new second notifies too.
    let queued =
        bench.number(&format!("select count(*) {committing} and wait_event = 'object'")).await;
    assert!(queued <= (bench.number(second).await - begun).rem_euclid(65_535 / 20 + 1), "{queued}");
    let release =
        "select count(pg_cancel_backend(pid)) from pg_stat_activity where wait_event = 'SyncRep'";
    tokio::select! {
        _ = commits.join_all() => {}
        _ = bench.until(release, |_| false) => {}
    }

    // The trigger fires while the setting is on, and the commit doesn't wait.
    let script = format!(
        "set local synchronous_commit = on; {ENQUEUE}; set constraints all immediate; set local synchronous_commit = local"
    );
    observed.bench.execute(&script).await;
    let received = observed.received().await;
    assert_eq!(received.len() as i64, queued + 2);
    assert_eq!(received.iter().any(|(_, covers_all)| *covers_all), queued < 5, "{received:?}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn lanes_beyond_the_throttle_are_covered_and_the_sequence_stays_small() {
    let mut observed = Observed::of(Bench::new().await).await;
    let many = "select S.declare_queue('q' || n), S.enqueue('q' || n, 'k') from generate_series(1, 64) as n";
    observed.bench.execute(many).await;
    let received = observed.received().await;
    assert!(
        received.len() < 64 && received.iter().any(|(_, covers_all)| *covers_all),
        "{received:?}"
    );
    let alarming = "select count(*) from pg_sequences where last_value > max_value / 1000";
    assert_eq!(observed.bench.number(alarming).await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn every_function_respects_the_stored_switch() {
    let mut observed = Observed::of(Bench::new().await).await;
    let tracked = observed.bench.client.track(common::job(1)).await.unwrap();
    observed.bench.client.flush_notifications().await;
    observed.received().await;
    let signal = format!(
        "insert into S.promises (job_id, name, kind, secret) values ({}, random(), 'signal', gen_random_uuid());
         select S.signal('signal_' || job_id || '_' || replace(secret::text, '-', '')) from S.promises where kind = 'signal'",
        tracked.id()
    );
    let worker = awa::connect(&observed.bench.granted_url).await.unwrap();
    for is_enabled in [false, true] {
        let switch = observed.bench.spelled("select S.set_notifications($1)");
        worker.execute(&switch, &[&is_enabled]).await.unwrap();
        assert_eq!(observed.bench.number("S.notifications_enabled()::int").await == 1, is_enabled);
        for call in [
            ENQUEUE,
            "select S.enqueue_keyed('q', 'k', random()::text)",
            "select S.enqueue_once(random()::text, 'q', 'k')",
            r#"select S.track('{"queue": "q", "kind": "k"}')"#,
            "select S.batch('[]')",
            r#"select S.set_schedule('s', '@daily', '{"queue": "q", "kind": "k"}')"#,
            &signal,
            "select S.notify_workers('q')",
        ] {
            let silenced =
                observed.notified_by(&format!("set local awa.notify = off; {call}")).await;
            assert_eq!(
                !silenced.is_empty(),
                is_enabled && call.contains("notify_workers"),
                "{call}"
            );
            assert_eq!(!observed.notified_by(call).await.is_empty(), is_enabled, "{call}");
        }
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_producer_needs_no_privilege_to_notify() {
    let mut observed = Observed::of(Bench::new().await).await;
    let bench = &observed.bench;
    common::make_role(&bench.sql, "notifying_producer").await;
    common::grant(&bench.sql, &bench.schema, "notifying_producer", Access::Producer).await;
    let script = format!("set local role notifying_producer; {ENQUEUE}");
    assert_eq!(observed.notified_by(&script).await.len(), 1);
    observed
        .bench
        .execute("revoke execute on all functions in schema tested_schema from public")
        .await;
    assert_eq!(observed.notified_by(&script).await.len(), 1);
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

/// The statement that the manual gives for tests' cleanup.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_transaction_that_has_enqueued_can_truncate_once_it_has_fired_the_trigger() {
    let bench = Bench::new().await;
    let enqueue = format!("begin; {ENQUEUE}; set constraints S.announce_row immediate; {ENQUEUE}");
    bench.execute(&format!("{enqueue}; truncate S.ready_entries, S.deferred_jobs; commit")).await;
    assert_eq!(bench.rows("ready_entries").await, 0);
    bench.execute(&format!("{enqueue}; drop schema {} cascade; commit", bench.schema)).await;
}
