//! Jobs that may have killed a worker. `cli/tests/it/poison.rs` has a job that really does.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use awa::{Attempt, JobId, JobState, Maintenance, MaintenanceService, Worker};
use awa_core::ask::{Beat, FindSilent, MarkStarted, WaitBriefly};
use awa_core::ops::{Claim, ClaimOutcome, FindSilentAttempts, RescueOne, RescueSilent};
use awa_core::{ClaimedJob, SilentWorker, Span, Window, WorkerId, WorkerProcess, limits};
use tokio::sync::Semaphore;

use crate::common::faults::soon;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, job};

const DEAD: WorkerId = WorkerId(7);
const MARKERS: &str = "select count(*) from S.attempt_progress";

/// Enqueues jobs that are on their last attempt.
async fn enqueue(bench: &Bench, jobs: i64) -> Vec<JobId> {
    let ids = bench.client.enqueue_many((0..jobs).map(|n| job(n).max_attempts(2))).await.unwrap();
    bench.execute("update S.ready_entries set attempt = 1").await;
    ids
}

/// Claims all jobs for a worker that sends no further heartbeat.
async fn claim_and_die(bench: &Bench, deadline: Option<Span>) -> (Vec<ClaimedJob>, SilentWorker) {
    let process = WorkerProcess { worker: DEAD, ..WorkerProcess::default() };
    bench.client.run(Beat { process }).await.unwrap().unwrap();
    let (lane, window) = (bench.lane().await, Window::default());
    let claim = Claim::new(lane, window, 100, limits::CLAIM_BYTES_MAX, deadline).unwrap();
    let claimed = bench.client.run(claim.by(DEAD)).await.unwrap().unwrap();
    let ClaimOutcome::Claimed { jobs, .. } = claimed else { panic!("{claimed:?}") };
    let mut silent = bench.client.run(FindSilent { after: Span::ZERO }).await.unwrap().unwrap();
    (jobs, silent.remove(0))
}

async fn suspects(bench: &Bench) -> i64 {
    let query = "select count(*) from S.live_jobs where payload #> '{deaths,suspect}' = 'true'";
    bench.number(query).await
}

/// H06: suspects run one at a time and only under their marker, while other jobs run beside them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn suspects_run_one_at_a_time_beside_other_jobs() {
    let bench = Bench::new().await;
    enqueue(&bench, 4).await;
    let (_, dead) = claim_and_die(&bench, None).await;
    bench.client.run(RescueSilent::new(dead, 100).unwrap()).await.unwrap().unwrap();
    assert_eq!(suspects(&bench).await, 4);

    let (started, may_end) = (Arc::new(AtomicU32::new(0)), Arc::new(Semaphore::new(0)));
    let (starts, ends) = (Arc::clone(&started), Arc::clone(&may_end));
    let handler = move |attempt: Attempt, number: i64| {
        let (starts, ends) = (Arc::clone(&starts), Arc::clone(&ends));
        async move {
            if number >= 0 {
                assert_eq!(attempt.number(), 2);
                starts.fetch_add(1, SeqCst);
                ends.acquire().await.unwrap().forget();
            }
            Ok(())
        }
    };
    let worker = Worker::new(bench.client.clone()).queue("q", 4).handler_of("k", handler);
    let working = worker.start().await.unwrap();
    let is_crowded = |s: &awa::WorkerStats| s.snoozed >= 3 && started.load(SeqCst) > 0;
    soon("surplus suspects are snoozed", working.watch().wait_for(is_crowded)).await.unwrap();
    bench.client.enqueue(job(-1)).await.unwrap();
    soon("an ordinary job", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    assert_eq!((started.load(SeqCst), bench.number(MARKERS).await), (1, 1));

    may_end.add_permits(4);
    soon("all suspects", working.watch().wait_for(|s| s.completed == 5)).await.unwrap();
    bench.until(MARKERS, |markers| markers == 0).await;
    assert_eq!(working.shutdown(Duration::from_secs(30)).await.unwrap().failed, 0);
}

/// H06: a short deadline passes before the worker counts as dead.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_dead_workers_overdue_jobs_keep_their_last_attempt() {
    let bench = Bench::new().await;
    enqueue(&bench, 3).await;
    claim_and_die(&bench, Some(Span::from_us(1))).await;
    let leader = MaintenanceService::start(bench.client.clone(), Maintenance::default());
    soon("a rescue", leader.watch().wait_for(|s| s.rescued == 3)).await.unwrap();
    leader.shutdown().await;
    assert_eq!((suspects(&bench).await, bench.client.counts("q").await.unwrap().failed), (3, 0));
}

/// H87: attempts that are rescued singly are judged alike, and a malformed record is replaced.
#[tokio::test]
async fn a_single_rescue_spares_a_job_with_a_malformed_record() {
    let bench = Bench::new().await;
    let job = enqueue(&bench, 1).await[0];
    let record = r#"{"deaths": {"total": -1.5, "blamed": [], "unexplained": "x", "suspect": 3}}"#;
    bench.execute(&format!("update S.ready_entries set payload = '{record}'")).await;
    let (_, worker) = claim_and_die(&bench, None).await;
    let found = bench.client.run(FindSilentAttempts { worker, limit: 9 }).await.unwrap().unwrap();
    bench.client.run(RescueOne::after_death(&found[0], "silent")).await.unwrap().unwrap();
    let row = bench.client.load(job).await.unwrap().unwrap();
    assert_eq!((row.state, row.attempt.0, suspects(&bench).await), (JobState::Scheduled, 1, 1));
}

/// A start marker reaches the disk before the handler starts, and never reads as progress.
#[tokio::test]
async fn a_start_marker_commits_synchronously() {
    let bench = Bench::new().await;
    let job = enqueue(&bench, 1).await[0];
    let receipt = claim_and_die(&bench, None).await.0[0].receipt;
    for (set, held) in [("off", "local"), ("remote_apply", "remote_apply")] {
        let mark = (WaitBriefly, MarkStarted { worker: DEAD, receipt });
        let mut mark = Stepwise::begin(&bench, mark).await;
        mark.sql.batch_execute(&format!("set synchronous_commit = {set}")).await.unwrap();
        mark.step().await.unwrap();
        mark.step().await.unwrap();
        let shown = mark.sql.query_one("show synchronous_commit", &[]).await.unwrap();
        assert_eq!(shown.get::<_, &str>(0), held);
        assert_eq!(mark.finish().await.unwrap(), Ok(((), true)));
    }
    assert_eq!(bench.number(MARKERS).await, 1);
    assert_eq!(bench.client.progress::<String>(job).await.unwrap(), None);
}
