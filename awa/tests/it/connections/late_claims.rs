//! A claim that a pooler delivers after its worker has given up costs no attempt.

use std::time::Duration;

use awa::{Client, RunningWorker, Worker};
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::{Connections, Flow, Message, Proxy, Trigger};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::common::faults::{soon, until};
use crate::common::{self, Bench, SCHEMA, job, of_database};

/// After the reconciliations that the lost connections cause, and usually before the claim expires.
const EARLY: Duration = Duration::from_millis(1100);
const EXPIRED: Duration = Duration::from_millis(2600);
const DEADLINE: Duration = Duration::from_secs(10);
const LOCKS_LANE: &str = "set_config('awa.lane'";
const CONFIRMS: &str = "confirm_claim(";

async fn fired(what: &str, trigger: Trigger) {
    soon(what, async {
        while !trigger.wait(Duration::ZERO) {
            sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}

/// A claim is either a pipeline that begins with its lock, or one statement.
fn begins_claim(message: &Message<'_>) -> bool {
    message.sql().contains(LOCKS_LANE) || message.sql().contains(CONFIRMS)
}

/// The front proxy drops the client, the middle proxy hides that from the server, and the back proxy holds the claim.
struct Pooler {
    bench: Bench,
    front: Proxy,
    middle: Proxy,
    back: Proxy,
    /// The handlers of jobs up to this number may return.
    released: watch::Sender<i64>,
}

impl Pooler {
    /// Starts a worker that is busy with job 1, whose claim has read the server's clock.
    async fn start(deadline: Duration) -> (Self, RunningWorker) {
        let bench = Bench::new().await;
        let back = Proxy::to(common::exclusive()).unwrap();
        let middle = Proxy::to_port(back.port()).unwrap();
        let front = Proxy::to_port(middle.port()).unwrap();
        let url = format!("{} pgbouncer=true", of_database(&front.url(), &bench.database()));
        let (released, gate) = watch::channel(0);
        let worker = Worker::new(Client::connect(&url, SCHEMA).await.unwrap()).queue("q", 1);
        let worker = worker.claim_ahead(false).deadline(Some(deadline)).maintenance(None);
        let worker = worker.handler_of("k", move |_, n: i64| {
            let mut gate = gate.clone();
            async move {
                gate.wait_for(|released| n <= *released).await.unwrap();
                Ok(())
            }
        });
        let worker = worker.start().await.unwrap();
        bench.client.enqueue(job(1)).await.unwrap();
        soon("a job runs", worker.watch().wait_for(|s| s.claimed == 1)).await.unwrap();
        (Self { bench, front, middle, back, released }, worker)
    }

    /// Holds a claim and disconnects the worker. Then occupies the worker, and leaves a job with one attempt for the claim.
    async fn hold_claim(&self, worker: &RunningWorker) {
        let held = self.back.on(ToServer, begins_claim, Flow::Stall);
        self.bench.client.enqueue(job(2)).await.unwrap();
        self.released.send_replace(1);
        fired("a claim is held", held).await;
        soon("job 1 ends", worker.watch().wait_for(|s| s.completed == 1)).await.unwrap();
        // Lets the rest of the flush pass the other proxies.
        sleep(Duration::from_millis(100)).await;
        self.middle.set(Connections::Open, ToServer, Flow::Swallow);
        self.middle.set(Connections::Open, ToClient, Flow::Swallow);
        self.front.set(Connections::Open, ToServer, Flow::Cut);
        soon("the worker is busy", worker.watch().wait_for(|s| s.claimed >= 2)).await.unwrap();
        self.bench.client.enqueue(job(3).max_attempts(1)).await.unwrap();
    }

    /// Returns whether the claim committed.
    async fn deliver_after(&self, delay: Duration) -> bool {
        sleep(delay).await;
        let ended = self.back.on(
            ToClient,
            |m| m.ends_transaction() && m.transaction_ran(CONFIRMS),
            Flow::Pass,
        );
        self.back.set(Connections::Open, ToServer, Flow::Pass);
        fired("the claim ends", ended).await;
        self.bench.rows("lease_claim_batches").await == 3
    }
}

async fn worker_continues(delay: Duration) -> bool {
    let (pooler, worker) = Pooler::start(DEADLINE).await;
    pooler.hold_claim(&worker).await;
    let has_committed = pooler.deliver_after(delay).await;
    pooler.released.send_replace(3);
    let rescuer = Worker::new(pooler.bench.client.clone()).queue("q", 1);
    let _rescuer = rescuer.fallback(|_| async { Ok(()) }).start().await.unwrap();
    pooler.bench.until("select completed + failed from S.counts('q')", |jobs| jobs == 3).await;
    assert_eq!(pooler.bench.number("select failed from S.counts('q')").await, 0);
    worker.shutdown(Duration::ZERO).await.unwrap();
    has_committed
}

async fn worker_stops(delay: Duration) -> bool {
    let (pooler, worker) = Pooler::start(DEADLINE).await;
    pooler.hold_claim(&worker).await;
    let (stopped, has_committed) =
        tokio::join!(worker.shutdown(Duration::ZERO), pooler.deliver_after(delay));
    stopped.unwrap();
    assert_eq!(pooler.bench.number("select available from S.counts('q')").await, 2);
    has_committed
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_late_claim_leaves_a_job_with_one_attempt_runnable() {
    until("a late claim commits", async || worker_continues(EARLY).await).await;
    assert!(!worker_continues(EXPIRED).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_that_stops_leaves_no_late_claim_behind() {
    until("a late claim commits", async || worker_stops(EARLY).await).await;
    assert!(!worker_stops(EXPIRED).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn claims_with_a_short_deadline_commit_separately() {
    for deadline in [DEADLINE, DEADLINE / 2] {
        let (pooler, worker) = Pooler::start(deadline).await;
        let sent = pooler.front.on(ToServer, |m| m.sql().contains(CONFIRMS), Flow::Pass);
        pooler.bench.enqueue(2).await;
        pooler.released.send_replace(i64::MAX);
        soon("the jobs run", worker.watch().wait_for(|s| s.completed == 3)).await.unwrap();
        worker.shutdown(Duration::ZERO).await.unwrap();
        assert_eq!(sent.wait(Duration::ZERO), deadline == DEADLINE);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_late_claim_is_released_beside_a_rejected_outcome() {
    let commits = async || {
        let (pooler, worker) = Pooler::start(DEADLINE).await;
        pooler.hold_claim(&worker).await;
        for table in ["ready_entries", "deferred_jobs", "done_entries"] {
            let reject = format!("alter table S.{table} add check (job_id <> 2) not valid");
            pooler.bench.execute(&reject).await;
        }
        let (_, has_committed) =
            tokio::join!(worker.shutdown(Duration::ZERO), pooler.deliver_after(EARLY / 2));
        let counts =
            "select available || ' available, ' || running || ' running' from S.counts('q')";
        assert_eq!(pooler.bench.texts(counts).await, ["1 available, 1 running"]);
        has_committed
    };
    until("a late claim commits", commits).await;
}
