//! A claim that a pooler delivers after its worker has given up costs no attempt.

use std::time::Duration;

use awa::{Client, RunningWorker, Worker};
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::{Connections, Flow, Message, Proxy, Trigger};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::common::faults::soon;
use crate::common::{self, Bench, SCHEMA, job, of_database};

/// After the reconciliations that the lost connections cause, and usually before the claim expires.
const EARLY: Duration = Duration::from_millis(1300);
const EXPIRED: Duration = Duration::from_millis(2600);
const DEADLINE: Duration = Duration::from_secs(10);

async fn fired(what: &str, trigger: Trigger) {
    soon(what, async {
        while !trigger.wait(Duration::ZERO) {
            sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}

/// The front proxy drops the client, the middle proxy hides that from the server, and the back proxy holds the claim.
struct Pooler {
    bench: Bench,
    front: Proxy,
    middle: Proxy,
    back: Proxy,
    /// Whether handlers may return.
    is_open: watch::Sender<bool>,
}

fn locks_lane(message: &Message<'_>) -> bool {
    message.sql().contains("set_config('awa.lane'")
}

impl Pooler {
    /// Starts a worker whose first claim has read the server's clock.
    async fn start(deadline: Duration) -> (Self, RunningWorker) {
        let bench = Bench::new().await;
        let back = Proxy::to(common::exclusive()).unwrap();
        let middle = Proxy::to_port(back.port()).unwrap();
        let front = Proxy::to_port(middle.port()).unwrap();
        let url = format!("{} pgbouncer=true", of_database(&front.url(), &bench.database()));
        let (is_open, gate) = watch::channel(true);
        let worker = Worker::new(Client::connect(&url, SCHEMA).await.unwrap()).queue("q", 1);
        let worker = worker.claim_ahead(false).deadline(Some(deadline)).fallback(move |_| {
            let mut gate = gate.clone();
            async move {
                gate.wait_for(|is_open| *is_open).await.unwrap();
                Ok(())
            }
        });
        let worker = worker.start().await.unwrap();
        bench.enqueue(1).await;
        soon("a job runs", worker.watch().wait_for(|s| s.completed == 1)).await.unwrap();
        (Self { bench, front, middle, back, is_open }, worker)
    }

    /// Holds a claim and disconnects the worker. Then occupies the worker, and leaves a job with one attempt for the claim.
    async fn hold_claim(&self, worker: &RunningWorker) {
        self.is_open.send_replace(false);
        let held = self.back.on(ToServer, locks_lane, Flow::Stall);
        self.bench.enqueue(1).await;
        fired("a claim is held", held).await;
        // Lets the rest of the flush pass the other proxies.
        sleep(Duration::from_millis(100)).await;
        self.middle.set(Connections::Open, ToServer, Flow::Swallow);
        self.middle.set(Connections::Open, ToClient, Flow::Swallow);
        self.front.set(Connections::Open, ToServer, Flow::Cut);
        soon("the worker is busy", worker.watch().wait_for(|s| s.claimed >= 2)).await.unwrap();
        self.bench.client.enqueue(job(0).max_attempts(1)).await.unwrap();
    }

    async fn deliver_after(&self, delay: Duration) {
        sleep(delay).await;
        self.back.set(Connections::Open, ToServer, Flow::Pass);
        let open = "select count(*) from pg_stat_activity
                     where datname = current_database() and backend_type = 'client backend'
                       and xact_start < now() - interval '1 s'";
        self.bench.until(open, |sessions| sessions == 0).await;
    }
}

async fn worker_continues(delay: Duration) {
    let (pooler, worker) = Pooler::start(DEADLINE).await;
    pooler.hold_claim(&worker).await;
    pooler.deliver_after(delay).await;
    pooler.is_open.send_replace(true);
    pooler.bench.until("select completed + failed from S.counts('q')", |jobs| jobs == 3).await;
    assert_eq!(pooler.bench.number("select failed from S.counts('q')").await, 0);
    worker.shutdown(Duration::ZERO).await.unwrap();
}

async fn worker_stops(delay: Duration) {
    let (pooler, worker) = Pooler::start(DEADLINE).await;
    pooler.hold_claim(&worker).await;
    let (stopped, ()) = tokio::join!(worker.shutdown(Duration::ZERO), pooler.deliver_after(delay));
    stopped.unwrap();
    assert_eq!(pooler.bench.number("select available from S.counts('q')").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_late_claim_leaves_a_job_with_one_attempt_runnable() {
    tokio::join!(worker_continues(EARLY), worker_continues(EXPIRED));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_that_stops_leaves_no_late_claim_behind() {
    tokio::join!(worker_stops(EARLY), worker_stops(EXPIRED));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn claims_with_a_short_deadline_commit_separately() {
    for deadline in [DEADLINE, DEADLINE / 2] {
        let (pooler, worker) = Pooler::start(deadline).await;
        let sent = pooler.front.on(ToServer, |m| m.sql().contains("confirm_claim("), Flow::Pass);
        pooler.bench.enqueue(2).await;
        soon("the jobs run", worker.watch().wait_for(|s| s.completed == 3)).await.unwrap();
        worker.shutdown(Duration::ZERO).await.unwrap();
        assert_eq!(sent.wait(Duration::ZERO), deadline == DEADLINE);
    }
}
