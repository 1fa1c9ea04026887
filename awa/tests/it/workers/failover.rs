//! Failovers that lose commits, and other ways in which a worker and the server disagree about its attempts.

use std::time::Duration;

use awa::{
    Attempt, Client, CommitError, Failure, Instant, JobId, JobState, RunningWorker, StopReason,
    Worker,
};
use awa_core::ask::SaveClaimedProgress;
use awa_core::ops::{CancelClaimed, Claim, ClaimOutcome, ForceCancel, RequestCancels};
use awa_core::{AttemptId, CancelRequest, Span, Window, WorkerId, limits};
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::Flow::{Cut, Pass, Swallow};
use awa_devpg::proxy::{Connections, Message, Proxy};
use awa_devpg::{Options, Server};
use tokio::sync::{mpsc, oneshot};

use crate::common::faults::{Faulty, private, soon, until};
use crate::common::{Bench, SCHEMA, job, of_database, pause};

const GRACE: Duration = Duration::from_secs(60);

/// A running handler, which returns what the test sends.
struct Handler {
    attempt: Attempt,
    result: oneshot::Sender<Result<(), Failure>>,
}

impl Handler {
    fn returns(self, result: Result<(), Failure>) {
        assert!(self.result.send(result).is_ok(), "the handler was stopped");
    }
}

/// A worker whose handlers the test controls.
struct Puppet {
    worker: RunningWorker,
    started: mpsc::UnboundedReceiver<Handler>,
}

impl Puppet {
    async fn start(client: Client, concurrency: u32) -> Self {
        let (starts, started) = mpsc::unbounded_channel();
        let worker = Worker::new(client).queue("q", concurrency).claim_ahead(false);
        let worker = worker.maintenance(None).fallback(move |attempt| {
            let (result, returned) = oneshot::channel();
            let _ = starts.send(Handler { attempt, result });
            async { returned.await.unwrap_or_else(|_| Err(Failure::retry("the test is over"))) }
        });
        Self { worker: soon("the worker starts", worker.start()).await.unwrap(), started }
    }

    /// Waits for the next `N` handlers to start, and returns them by job id.
    async fn handlers<const N: usize>(&mut self) -> [Handler; N] {
        let mut handlers = Vec::new();
        while handlers.len() < N {
            handlers.push(soon("a handler starts", self.started.recv()).await.unwrap());
        }
        handlers.sort_by_key(|handler| handler.attempt.job());
        handlers.try_into().ok().unwrap()
    }

    async fn has_stale(&self, outcomes: u64) {
        let mut stats = self.worker.watch();
        soon("outcomes are rejected", stats.wait_for(|s| s.stale == outcomes)).await.unwrap();
    }
}

/// A primary behind a proxy.
struct Cluster {
    bench: Bench,
    proxy: Proxy,
    primary: Server,
}

/// A promoted standby, which lacks whatever the old primary commits afterwards.
struct Successor {
    client: Client,
    url: String,
    server: Server,
}

impl Cluster {
    async fn new() -> Self {
        let primary = private(&[]);
        Self { bench: Bench::on(&primary).await, proxy: Proxy::to(&primary).unwrap(), primary }
    }

    async fn client(&self) -> Client {
        let url = of_database(&self.proxy.url(), &self.bench.database());
        Client::connect(&url, SCHEMA).await.unwrap()
    }

    async fn stop_replicating(&self) -> Successor {
        let server = self.primary.standby(&Options::default()).unwrap();
        server.promote().unwrap();
        let url = of_database(server.url(), &self.bench.database());
        Successor { client: Client::connect(&url, SCHEMA).await.unwrap(), url, server }
    }

    fn disconnect(&self) {
        self.proxy.set(Connections::All, ToServer, Cut);
    }

    fn fail_over(&self, to: &Successor) {
        self.disconnect();
        self.proxy.redirect(&to.server).unwrap();
        self.proxy.set(Connections::New, ToServer, Pass);
    }

    /// Checks that the scenario is the dangerous one: both servers issued the same receipts.
    async fn assert_same_receipts(&self, new: &Successor) {
        let claims = self.bench.spelled(
            "select array_agg((batch_id, lane_seqs, run_leases) order by batch_id)::text from S.lease_claim_batches",
        );
        let old: String = self.bench.sql.query_one(&claims, &[]).await.unwrap().get(0);
        let sql = awa::connect(&new.url).await.unwrap();
        assert_eq!(sql.query_one(&claims, &[]).await.unwrap().get::<_, &str>(0), old);
    }
}

async fn reaches(client: &Client, job: JobId, state: JobState) {
    let polls = async {
        while client.load(job).await.unwrap().unwrap().state != state {
            pause().await;
        }
    };
    soon(&format!("job {job} is {state}"), polls).await;
}

/// H58: a worker has outcomes for jobs that a failover lost, and other jobs now have their receipts.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn an_outcome_from_a_lost_history_ends_no_other_attempt() {
    let cluster = Cluster::new().await;
    let mut survivor = Puppet::start(cluster.client().await, 6).await;
    let new = cluster.stop_replicating().await;
    cluster.bench.client.enqueue_many((0..6).map(job)).await.unwrap();
    let [a, b, c, d, e, f] = survivor.handlers().await;

    let mut other = Puppet::start(new.client.clone(), 6).await;
    new.client.enqueue_many((10..16).map(job)).await.unwrap();
    let live: [Handler; 6] = other.handlers().await;
    cluster.assert_same_receipts(&new).await;

    cluster.disconnect();
    a.returns(Ok(()));
    b.returns(Ok(()));
    c.returns(Err(Failure::retry("lost")));
    d.returns(Err(Failure::permanent("lost")));
    e.returns(Err(Failure::snooze(GRACE)));
    cluster.fail_over(&new);
    // The last handler is stopped, and its release is rejected too.
    assert_eq!(soon("the handler stops", f.attempt.stopping()).await, StopReason::LeaseLost);
    survivor.has_stale(6).await;
    assert_eq!(new.client.counts("q").await.unwrap().running, 6);

    live.into_iter().for_each(|handler| handler.returns(Ok(())));
    let stats = other.worker.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.completed, stats.stale), (6, 0));
}

/// H58: the standby has a claim but not its completions. The jobs run again without losing an
/// attempt, and a job of the same claim that is still running is left alone.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn jobs_whose_completion_was_lost_run_again() {
    let cluster = Cluster::new().await;
    let mut puppet = Puppet::start(cluster.client().await, 3).await;
    let jobs = (0..3).map(|n| job(n).max_attempts(1));
    let ids = cluster.bench.client.enqueue_many(jobs).await.unwrap();
    let [a, running, b] = puppet.handlers().await;
    let new = cluster.stop_replicating().await;
    [a, b].into_iter().for_each(|handler| handler.returns(Ok(())));
    let mut stats = puppet.worker.watch();
    soon("two jobs complete", stats.wait_for(|s| s.completed == 2)).await.unwrap();

    cluster.fail_over(&new);
    let [a, b] = puppet.handlers().await;
    let seen = [&a, &b].map(|handler| (handler.attempt.job(), handler.attempt.number()));
    assert_eq!(seen, [(ids[0], 1), (ids[2], 1)]);
    [a, b, running].into_iter().for_each(|handler| handler.returns(Ok(())));
    let stats = puppet.worker.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.claimed, stats.completed, stats.stale), (5, 5, 0));
    assert_eq!(new.client.counts("q").await.unwrap().completed, 3);
}

/// H22: a claim commits, and its response is lost.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_claim_without_a_response_costs_no_attempt() {
    let faulty = Faulty::new().await;
    let id = faulty.bench.client.enqueue(job(0).max_attempts(1)).await.unwrap();
    let claims = |m: &Message<'_>| m.transaction_ran("ready_claim_attempt_batches");
    // Claims of empty lanes come first. Only the job's claim returns a second row.
    let mut rows = 0;
    let returns_job = move |m: &Message<'_>| {
        rows = if m.tag() == 'D' && claims(m) { rows + 1 } else { 0 };
        rows == 2
    };
    faulty.proxy.on(ToClient, returns_job, Swallow);
    let cut = faulty.proxy.on(ToClient, |m| m.is_swallowed() && m.ends_transaction(), Cut);
    let mut puppet = Puppet::start(faulty.client().await, 1).await;
    soon("the response is lost", cut.fired()).await;
    let [handler] = puppet.handlers().await;
    assert_eq!(handler.attempt.number(), 1);
    handler.returns(Ok(()));
    puppet.worker.shutdown(GRACE).await.unwrap();
    let row = faulty.bench.client.load(id).await.unwrap().unwrap();
    assert_eq!((row.state, row.run_lease.0), (JobState::Completed, 2));
}

/// Claims the waiting jobs in the name of the only worker, which does not learn of it.
async fn claim_for_worker(bench: &Bench) -> (WorkerId, Vec<AttemptId>) {
    let worker = WorkerId(bench.number("select worker_id from S.workers").await);
    let claim = Claim::new(bench.lane().await, Window::default(), 9, limits::CLAIM_BYTES_MAX, None);
    match bench.client.run(claim.unwrap().by(worker)).await.unwrap().unwrap() {
        ClaimOutcome::Claimed { jobs, attempted_at, .. } => {
            (worker, jobs.iter().map(|job| AttemptId::new(job.receipt, attempted_at)).collect())
        }
        ClaimOutcome::Rotated { .. } => panic!("the ring has not rotated"),
    }
}

/// H58: behind a pooler, a worker sees neither an error nor a new connection.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn orphans_are_released_periodically() {
    let bench = Bench::new().await;
    let client = bench.client.clone().with_heartbeats_every(Duration::from_millis(500));
    let mut puppet = Puppet::start(client, 1).await;
    // A job of another lane keeps the worker busy, so that it claims nothing itself.
    bench.client.enqueue(job(0).priority(1)).await.unwrap();
    let _busy: [Handler; 1] = puppet.handlers().await;
    let id = bench.client.enqueue(job(1)).await.unwrap();
    assert_eq!(claim_for_worker(&bench).await.1.len(), 1);
    reaches(&bench.client, id, JobState::Available).await;
    let row = bench.client.load(id).await.unwrap().unwrap();
    assert_eq!((row.attempt.0, row.last_error), (0, None));
}

/// H60: a worker that shuts down releases its orphans first. They keep their saved progress, and a
/// requested cancellation takes effect.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_shutdown_leaves_no_orphan() {
    // A worker that needs over a second for this stays registered, and the leader rescues its jobs.
    soon("a worker leaves in time", async { while !shuts_down_with_orphans().await {} }).await;
}

/// Returns whether the worker removed its row.
async fn shuts_down_with_orphans() -> bool {
    let bench = Bench::new().await;
    let mut puppet = Puppet::start(bench.client.clone(), 1).await;
    bench.client.enqueue(job(0).priority(1)).await.unwrap();
    let _busy: [Handler; 1] = puppet.handlers().await;
    let ids = bench.client.enqueue_many((1..3).map(job)).await.unwrap();
    let (worker, attempts) = claim_for_worker(&bench).await;
    let save = SaveClaimedProgress { worker, of: vec![(attempts[0], Some("7".to_owned()))] };
    assert_eq!(bench.client.run(save).await.unwrap(), Ok(true));
    let cancel = RequestCancels { jobs: vec![ids[1]], grace: GRACE.into() };
    bench.client.run(cancel).await.unwrap().unwrap();

    puppet.worker.shutdown(Duration::ZERO).await.unwrap();
    let has_left = bench.rows("workers").await == 0;
    let counts = bench.client.counts("q").await.unwrap();
    if has_left {
        assert_eq!((counts.running, counts.available, counts.cancelled), (0, 2, 1));
        assert_eq!(bench.client.progress(ids[0]).await.unwrap(), Some(7));
    }
    has_left
}

/// H58: cancellations that were decided in a lost history leave the attempt with the same receipt alone.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_cancellation_from_a_lost_history_ends_no_other_attempt() {
    let bench = Bench::new().await;
    let id = bench.client.enqueue(job(0)).await.unwrap();
    let receipt = bench.claim(1).await[0].receipt;
    let cancel = RequestCancels { jobs: vec![id], grace: Span::from_secs(3600) };
    let request = bench.client.run(cancel).await.unwrap().unwrap()[0];

    let due = CancelRequest { force_in: Span::ZERO, ..request };
    let force = ForceCancel { requests: vec![due] }.if_still_due();
    assert_eq!(bench.client.run(force).await.unwrap(), Ok(vec![]));
    let unstarted = CancelClaimed { receipts: vec![receipt] }.claimed_at(Instant::from_unix_us(0));
    assert_eq!(bench.client.run(unstarted).await.unwrap(), Ok(vec![receipt]));
    assert_eq!(bench.client.load(id).await.unwrap().unwrap().state, JobState::Running);
    assert_eq!(bench.rows("cancel_requests").await, 1);
}

mod slow {
    use super::*;

    /// H58: one worker holds a lost attempt and a live attempt with the same receipt.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_worker_tells_its_lost_attempts_from_its_live_attempts() {
        let cluster = Cluster::new().await;
        let mut puppet = Puppet::start(cluster.client().await, 3).await;
        let new = cluster.stop_replicating().await;
        cluster.bench.client.enqueue_many((0..3).map(job)).await.unwrap();
        let lost: [Handler; 3] = puppet.handlers().await;
        cluster.fail_over(&new);
        puppet.has_stale(3).await;
        let ids = new.client.enqueue_many((10..13).map(job)).await.unwrap();
        let live: [Handler; 3] = puppet.handlers().await;
        cluster.assert_same_receipts(&new).await;

        // Work that the lost handlers spawned still has their attempts.
        let mut sql = awa::connect(&new.url).await.unwrap();
        let committed = lost[0].attempt.begin(&mut sql).await.unwrap().commit().await;
        assert!(matches!(committed, Err(CommitError::Ended)), "{committed:?}");
        assert!(!new.client.hand_back(&lost[0].attempt, "lost").await.unwrap());

        lost[0].attempt.progress("lost").unwrap();
        live[1].attempt.progress("live").unwrap();
        let progress = async |job| new.client.progress::<String>(job).await.unwrap();
        until("progress is saved", async || progress(ids[1]).await.is_some()).await;
        assert_eq!(progress(ids[0]).await, None);

        let cancel = RequestCancels { jobs: vec![ids[2]], grace: GRACE.into() };
        new.client.run(cancel).await.unwrap().unwrap();
        soon("the cancellation arrives", live[2].attempt.cancelled()).await;
        assert!(!lost[2].attempt.is_cancelled());

        assert_eq!(new.client.counts("q").await.unwrap().running, 3);
        live[0].attempt.begin(&mut sql).await.unwrap().commit().await.unwrap();
        live.into_iter().for_each(|handler| handler.returns(Ok(())));
        assert_eq!(puppet.worker.shutdown(GRACE).await.unwrap().completed, 2);
        // The third has seen its cancellation.
        assert_eq!(new.client.counts("q").await.unwrap().cancelled, 1);
    }
}
