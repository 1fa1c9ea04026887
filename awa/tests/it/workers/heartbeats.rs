//! Heartbeats: the jobs of a worker that died run again soon, and a worker that lives keeps its own. And the times of jobs that
//! workers report after them.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use awa::tokio_postgres::{self, NoTls};
use awa::{Client, JobTimes, Maintenance, MaintenanceService, RunningWorker, Worker};
use awa_devpg::proxy::{Direction::ToClient, Flow::Cut, Message};
use tokio::sync::watch;

use crate::common;
use crate::common::faults::{Faulty, private, soon, until};
use crate::common::process::{self, Process};
use crate::common::{Bench, job};

const HOUR: Duration = Duration::from_secs(3600);

/// A leader that takes workers for dead after 1.5 s.
async fn hasty_leader(bench: &Bench) -> MaintenanceService {
    let client = bench.another_client().await.with_heartbeats_every(Duration::from_millis(250));
    MaintenanceService::start(client, Maintenance::default())
}

/// Waits until so many jobs of `q` are running.
async fn running(bench: &Bench, jobs: i64) {
    until("the number of running jobs", async || {
        bench.client.counts("q").await.unwrap().running == jobs
    })
    .await;
}

/// How often each job ran, by its number.
type Runs = Arc<Mutex<BTreeMap<i64, u32>>>;

/// A worker that completes all jobs of `q`, in their second attempt.
async fn second_worker(bench: &Bench, jobs: u64) -> Runs {
    let runs = Runs::default();
    let ran = Arc::clone(&runs);
    let worker = Worker::new(bench.client.clone()).queue("q", 64);
    let worker = worker.handler_of("k", move |attempt, number: i64| {
        assert_eq!(attempt.number(), 2);
        *ran.lock().unwrap().entry(number).or_default() += 1;
        async { Ok(()) }
    });
    let working = worker.start().await.unwrap();
    soon("all jobs run again", working.watch().wait_for(|s| s.completed == jobs)).await.unwrap();
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    runs
}

fn worker_process(bench: &Bench, leads: bool) -> Process {
    let test = "workers::heartbeats::works_in_a_process_of_its_own";
    Process::start(bench, test, &[("LEADS", &leads.to_string())], Stdio::inherit())
}

/// The worker of the tests below. Its handlers return once the process is released; then it prints its counters.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests run it"]
async fn works_in_a_process_of_its_own() {
    let Some(client) = process::client().await else { return };
    let (go, going) = watch::channel(false);
    let worker = Worker::new(client).queue("q", 1000).deadline(Some(HOUR));
    let leads = process::setting("LEADS") == "true";
    let worker = if leads { worker } else { worker.maintenance(None) };
    let worker = worker.handler_of("k", move |_, _: i64| {
        let mut going = going.clone();
        async move {
            going.wait_for(|go| *go).await.unwrap();
            Ok(())
        }
    });
    let working = worker.start().await.unwrap();
    process::released().await;
    go.send_replace(true);
    let ended = |s: &awa::WorkerStats| s.completed + s.stale == s.claimed;
    soon("the ends are stored", working.watch().wait_for(ended)).await.unwrap();
    let stats = working.shutdown(Duration::from_secs(30)).await.unwrap();
    println!("{} completed, {} stale", stats.completed, stats.stale);
}

/// H17: a promotion empties the history marker, and behind a pooler the leader notices nothing else. The worker may
/// hold a lease from a heartbeat that was lost, so its silence counts from then.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_hidden_failover_restarts_the_watch() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    let killed = worker_process(&bench, false);
    running(&bench, 1).await;
    drop(killed);
    bench.execute("update S.workers set beat_at = beat_at - interval '30 s'").await;
    // Its lease is 1 s.
    let leader = hasty_leader(&bench).await;
    soon("it leads", leader.watch().wait_for(|s| s.leading)).await.unwrap();
    tokio::time::sleep(Duration::from_millis(500)).await;
    // The lock waits for a rescue that has already checked the history.
    let fail_over =
        "truncate S.history_marker; create temp table failover as select clock_timestamp() as at";
    bench.execute(fail_over).await;
    soon("a rescue", leader.watch().wait_for(|s| s.rescued == 1)).await.unwrap();
    leader.shutdown().await;
    let early = "select count(*) from S.lease_claim_closures, failover where closed_at - at between '0 s' and '1 s'";
    assert_eq!(bench.number(early).await, 0);
}

/// H06, R026-14: a worker process is killed with a thousand jobs that have an hour. All run again, each once, also if the
/// process led.
#[tokio::test(flavor = "multi_thread")]
async fn the_jobs_of_a_killed_worker_run_again() {
    let cases = [false, true].map(|leads| async move {
        let bench = Bench::new().await;
        bench.enqueue(1000).await;
        let killed = worker_process(&bench, leads);
        running(&bench, 1000).await;
        drop(killed);
        // As if the lease of leadership had run out.
        bench.execute("delete from S.leadership").await;
        let leader = hasty_leader(&bench).await;
        soon("a rescue", leader.watch().wait_for(|s| s.rescued == 1000)).await.unwrap();
        leader.shutdown().await;
        running(&bench, 0).await;
        let errors = "select count(*) from S.deferred_jobs
             where payload #>> '{errors,0,error}' like 'its worker fell silent: process % on host %'";
        assert_eq!(bench.number(errors).await, 1000);

        let runs = second_worker(&bench, 1000).await;
        assert_eq!(*runs.lock().unwrap(), (0..1000).map(|number| (number, 1)).collect());
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!((counts.completed, counts.total()), (1000, 1000));
    });
    let [follower, leader] = cases;
    tokio::join!(follower, leader);
}

/// H15, H17: a worker process is frozen, and its jobs are given to another. When it goes on, its handlers succeed, and
/// that changes nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_frozen_worker_completes_nothing_late() {
    let bench = Bench::new().await;
    bench.enqueue(3).await;
    let frozen = worker_process(&bench, false);
    running(&bench, 3).await;
    frozen.signal("STOP");
    let leader = hasty_leader(&bench).await;
    soon("a rescue", leader.watch().wait_for(|s| s.rescued == 3)).await.unwrap();
    leader.shutdown().await;
    let runs = second_worker(&bench, 3).await;
    assert_eq!(*runs.lock().unwrap(), (0..3).map(|number| (number, 1)).collect());

    frozen.signal("CONT");
    let said = frozen.finish();
    assert!(said.contains("0 completed, 3 stale"), "{said}");
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.total()), (3, 3));
}

/// The log blocks the worker's only thread when the first attempt fails. The claim has no deadline, so only silence frees the jobs.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_worker_whose_log_blocks_its_deadlines_loses_its_jobs() {
    let bench = Bench::new().await;
    let client = bench.another_client().await.with_heartbeats_every(Duration::from_millis(250));
    let (unblock, unblocked) = mpsc::channel::<()>();
    let (stop, stopped) = tokio::sync::oneshot::channel();
    let unblocked = Mutex::new(unblocked);
    let log =
        tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(move || {
            unblocked.lock().unwrap().recv().unwrap_err();
            std::io::sink()
        });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let working = tokio::task::spawn_blocking(move || {
        let _log = tracing::subscriber::set_default(log.finish());
        runtime.block_on(async {
            let worker = Worker::new(client).queue("q", 2).deadline(None).maintenance(None);
            let worker = worker.handler_of("k", |_, _: i64| std::future::pending());
            let worker = worker.start().await.unwrap();
            stopped.await.unwrap();
            worker.shutdown(Duration::from_secs(30)).await.unwrap();
        });
    });
    let jobs = [1, 2].map(|n| job(n).deadline(Duration::from_secs(1)));
    bench.client.enqueue_many(jobs).await.unwrap();
    running(&bench, 2).await;
    let _leader = hasty_leader(&bench).await;
    running(&bench, 0).await;
    drop(unblock);
    stop.send(()).unwrap();
    working.await.unwrap();
}

/// H84: a handler blocks the only thread of its worker's runtime. Heartbeats go on; and a worker that ends leaves no row.
#[test]
#[ignore = "slow tier"]
fn heartbeats_go_on_while_a_handler_blocks_all_threads() {
    let runtime = |threads| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(threads).enable_all().build().unwrap()
    };
    let (works, observes) = (runtime(1), runtime(2));
    let bench = observes.block_on(Bench::new());
    let (begin, begun) = mpsc::channel();
    let (go, going) = mpsc::channel::<()>();
    let going = Mutex::new(going);
    let working: RunningWorker = works.block_on(async {
        let client = bench.another_client().await.with_heartbeats_every(Duration::from_millis(500));
        let worker = Worker::new(client).queue("q", 1).maintenance(None);
        let worker = worker.handler_of("k", move |_, _: i64| {
            begin.send(()).unwrap();
            going.lock().unwrap().recv().unwrap();
            async { Ok(()) }
        });
        worker.start().await.unwrap()
    });
    observes.block_on(async {
        bench.client.enqueue(job(1)).await.unwrap();
        tokio::task::spawn_blocking(move || begun.recv()).await.unwrap().unwrap();
        let beat_at = "select extract(epoch from max(beat_at)) * 1000000 from S.workers";
        for _ in 0..3 {
            let last = bench.number(beat_at).await;
            bench.until(beat_at, |at| at > last).await;
        }
        let kinds = "select count(*) from S.workers where kinds = '{k}' and queues = '{q}'";
        assert_eq!(bench.number(kinds).await, 1);
    });
    go.send(()).unwrap();
    let stats = works.block_on(async {
        soon("the end", working.watch().wait_for(|s| s.completed + s.handed_back > 0))
            .await
            .unwrap();
        drop(go);
        working.shutdown(Duration::from_secs(30)).await.unwrap()
    });
    assert!(stats.claimed > 0, "{stats:?}");
    assert_eq!(observes.block_on(bench.rows("workers")), 0);
}

/// H17: no heartbeat is confirmed, because the table is locked. The handler is stopped and its job handed back, before
/// anybody could take the worker for dead. Nothing is claimed until heartbeats are confirmed again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_without_confirmed_heartbeats_stops_its_handlers() {
    let bench = Bench::new().await;
    let client = bench.another_client().await.with_heartbeats_every(Duration::from_secs(1));
    let worker = Worker::new(client).queue("q", 4).maintenance(None);
    let (tries, tried) = watch::channel(0);
    let worker = worker.handler_of("k", move |_, _: i64| {
        tries.send_modify(|tries| *tries += 1);
        let is_first = *tries.borrow() == 1;
        async move {
            if is_first {
                std::future::pending::<()>().await;
            }
            Ok(())
        }
    });
    let working = worker.start().await.unwrap();
    bench.client.enqueue(job(1)).await.unwrap();
    soon("a handler runs", tried.clone().wait_for(|tries| *tries == 1)).await.unwrap();
    let owner = common::connect_to(&bench).await;
    let lock = bench.spelled("begin; lock table S.workers in access exclusive mode");
    owner.batch_execute(&lock).await.unwrap();
    soon("the job is handed back", working.watch().wait_for(|s| s.handed_back == 1)).await.unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);

    owner.batch_execute("rollback").await.unwrap();
    soon("the job runs again", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    let stats = working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!((stats.completed, stats.stale), (1, 0), "{stats:?}");
}

/// H17: the service drops the runtime in which its worker ran, and keeps the [`RunningWorker`]. Heartbeats end, and the
/// job is given to others.
#[test]
#[ignore = "slow tier"]
fn heartbeats_end_with_the_tasks_that_work() {
    let runtime = || tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let (works, observes) = (runtime(), runtime());
    let bench = observes.block_on(Bench::new());
    let working = works.block_on(async {
        let client = bench.another_client().await.with_heartbeats_every(Duration::from_millis(250));
        let worker = Worker::new(client).queue("q", 1).maintenance(None);
        worker.fallback(|_| std::future::pending()).start().await.unwrap()
    });
    observes.block_on(async {
        bench.client.enqueue(job(1)).await.unwrap();
        running(&bench, 1).await;
        works.shutdown_background();
        let leader = hasty_leader(&bench).await;
        soon("a rescue", leader.watch().wait_for(|s| s.rescued == 1)).await.unwrap();
        leader.shutdown().await;
    });
    drop(working);
}

/// The server accepts no further connection. Heartbeats go by one that the client has.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_needs_no_other_connection_for_heartbeats() {
    let server = private(&[("max_connections", "20")]);
    let bench = Bench::at(server.url(), "awa").await;
    let mut others = Vec::new();
    while let Ok((other, connection)) = tokio_postgres::connect(server.url(), NoTls).await {
        tokio::spawn(connection);
        others.push(other);
    }
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    assert_eq!(bench.rows("workers").await, 1);
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!(bench.rows("workers").await, 0);
}

/// H06: while the table of workers is locked, attempts that are past their deadline are ended.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_lock_on_the_workers_keeps_no_overdue_attempt_open() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    assert_eq!(bench.claim(1).await.len(), 1);
    bench.execute("update S.lease_claim_batches set deadline_at = now()").await;
    let owner = common::connect_to(&bench).await;
    let lock = bench.spelled("begin; lock table S.workers in access exclusive mode");
    owner.batch_execute(&lock).await.unwrap();
    let leader = hasty_leader(&bench).await;
    soon("a rescue", leader.watch().wait_for(|s| s.rescued == 1)).await.unwrap();
    owner.batch_execute("rollback").await.unwrap();
    leader.shutdown().await;
}

/// A worker that sends four heartbeats a second, and reports times each 3 s.
fn lively(client: Client) -> Worker {
    let client = client.with_heartbeats_every(Duration::from_millis(250));
    Worker::new(client).queue("q", 8).maintenance(None)
}

/// Run and waiting times of the jobs of `q`.
async fn times(client: &Client) -> JobTimes {
    let queues = client.queues().await.unwrap();
    queues.iter().find(|status| status.queue.as_str() == "q").unwrap().all_times()
}

/// Times are reported after a heartbeat, and the rest when the worker stops. A job waits from when it was due, by the database's clock.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn times_of_jobs_are_reported() {
    let bench = Bench::new().await;
    let sleeps = |_, _: i64| async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        Ok(())
    };
    let working = lively(bench.client.clone()).handler_of("k", sleeps).start().await.unwrap();
    bench.client.enqueue(job(1).run_in(HOUR)).await.unwrap();
    bench.execute("update S.deferred_jobs set run_at = now() - interval '1 h'").await;
    assert_eq!(bench.client.promote_due(10).await.unwrap(), 1);
    until("a report", async || times(&bench.client).await.run.count() > 0).await;
    bench.enqueue(1).await;
    soon("the second job", working.watch().wait_for(|s| s.completed == 2)).await.unwrap();
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    let JobTimes { run, wait } = times(&bench.client).await;
    // A slow machine may have claimed a job twice.
    assert!(run.count() == 2 && wait.count() >= 2, "{run:?} {wait:?}");
    assert!(run.percentile(50).unwrap() >= Duration::from_millis(20), "{run:?}");
    assert!((HOUR..HOUR * 2).contains(&wait.percentile(99).unwrap()), "{wait:?}");
}

/// H14: the server stores a report, and its answer is lost. The worker sends it again, and no job is counted twice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_report_without_an_answer_is_counted_once() {
    let faulty = Faulty::new().await;
    let reports = |m: &Message<'_>| m.transaction_ran("into \"tested_schema\".time_reports");
    let cut = faulty.proxy.on(ToClient, move |m| reports(m) && m.completes("COMMIT"), Cut);
    let worker = lively(faulty.client().await);
    let working = worker.handler_of("k", |_, _: i64| async { Ok(()) }).start().await.unwrap();
    faulty.bench.enqueue(7).await;
    soon("the report", cut.fired()).await;
    soon("the jobs", working.watch().wait_for(|s| s.completed == 7)).await.unwrap();
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!(times(&faulty.bench.client).await.run.count(), 7);
}

/// Another session has locked the table of reports: jobs and heartbeats go on, and the times come later.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_report_holds_nothing_up() {
    let bench = Bench::new().await;
    bench.execute("begin; lock table S.time_reports").await;
    let worker = lively(bench.another_client().await);
    let working = worker.handler_of("k", |_, _: i64| async { Ok(()) }).start().await.unwrap();
    bench.enqueue(1).await;
    bench.blocked(1).await;
    bench.enqueue(1).await;
    soon("the jobs", working.watch().wait_for(|s| s.completed == 2)).await.unwrap();
    let beats = "select count(*) from S.workers where beat_at > started_at + interval '3 s'";
    bench.until(beats, |n| n == 1).await;
    bench.execute("commit").await;
    working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!(times(&bench.client).await.run.count(), 2);
}
