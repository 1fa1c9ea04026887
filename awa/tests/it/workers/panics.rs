//! A panic ends only the operation that it occurs in: the worker and its maintenance go on, and
//! stop when they are told to. The panics come from a service's own log layer, in the middle of a
//! transaction of Awa's.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa::{Maintenance, MaintenanceService, Worker};
use tokio::sync::Semaphore;
use tracing::field::{Field, Visit};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::common;
use crate::common::{Bench, WAIT_MAX, job};

/// A log layer that panics once, when steps are sent of which the last is named `step`; and once
/// more when that panic is logged.
struct Trap {
    step: &'static str,
    sprung: Arc<AtomicBool>,
    told: AtomicBool,
}

impl<S: tracing::Subscriber> Layer<S> for Trap {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let mut found = Found { step: self.step, here: false, is_panic: false };
        event.record(&mut found);
        if found.is_panic && !self.told.swap(true, Ordering::Relaxed) {
            panic!("the trap where a panic is told");
        }
        if found.here && !self.sprung.swap(true, Ordering::Relaxed) {
            panic!("the trap at {:?}", self.step);
        }
    }
}

struct Found {
    step: &'static str,
    here: bool,
    is_panic: bool,
}

impl Visit for Found {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.here |= field.name() == "last" && value.starts_with(self.step);
        self.is_panic |= field.name() == "said";
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}

/// Sets a trap for this test's thread, on which all tasks of its runtime run. Returns whether it
/// has panicked.
fn trap(step: &'static str) -> (Arc<AtomicBool>, DefaultGuard) {
    let sprung = Arc::new(AtomicBool::new(false));
    let layer = Trap { step, sprung: Arc::clone(&sprung), told: AtomicBool::new(false) };
    let subscriber = tracing_subscriber::registry().with(layer);
    (sprung, common::log::log_to(subscriber))
}

/// H92: a duty that panics is done again after a pause, and a shutdown does not wait for it for ever.
#[tokio::test]
async fn a_duty_that_panics_is_done_again() {
    for step in ["check for jobs that are due", "check whether a rescue", "measure the slots"] {
        let bench = Bench::new().await;
        let (sprung, _scope) = trap(step);
        let service =
            MaintenanceService::start(bench.another_client().await, Maintenance::default());
        let mut stats = service.watch();
        let put_off = job(1).run_in(Duration::from_millis(1));
        bench.client.enqueue(put_off).await.unwrap();
        let promoted =
            stats.wait_for(|s| s.promoted == 1 && s.rings.len() == awa::engine::Ring::ALL.len());
        tokio::time::timeout(WAIT_MAX, promoted).await.expect(step).unwrap();
        drop(stats);
        assert!(sprung.load(Ordering::Relaxed), "{step}");
        tokio::time::timeout(WAIT_MAX, service.shutdown()).await.expect(step);
    }
}

/// A claim or a poll that panics counts as failed: the worker tries again.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_that_panics_is_made_again() {
    for step in ["read this transaction's id", "poll"] {
        let bench = Bench::new().await;
        let (sprung, _scope) = trap(step);
        let worker = Worker::new(bench.another_client().await).queue("q", 8);
        let worker = worker.maintenance(None).handler_of("k", |_, _: i64| async { Ok(()) });
        let working = worker.start().await.unwrap();
        let mut stats = working.watch();
        for n in 1..=2 {
            bench.enqueue(1).await;
            let done = stats.wait_for(|s| s.completed == n);
            tokio::time::timeout(WAIT_MAX, done).await.expect(step).unwrap();
        }
        assert!(sprung.load(Ordering::Relaxed), "{step}");
        let stats = working.shutdown(WAIT_MAX).await.unwrap();
        assert_eq!((stats.claimed, stats.completed), (2, 2), "{step}");
    }
}

/// If storing how attempts ended panics, the end at fault is searched for, and the others are
/// stored.
#[tokio::test]
async fn an_end_that_can_t_be_stored_keeps_no_other_from_it() {
    const JOBS: usize = 8;
    let bench = Bench::new().await;
    let (sprung, _scope) = trap("complete");
    let (begun, may_end) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let gates = (Arc::clone(&begun), Arc::clone(&may_end));
    let handler = move |_, _: i64| {
        let (begun, may_end) = gates.clone();
        async move {
            begun.add_permits(1);
            may_end.acquire().await?.forget();
            Ok(())
        }
    };
    let worker = Worker::new(bench.another_client().await).queue("q", JOBS as u32);
    let working = worker.maintenance(None).handler_of("k", handler).start().await.unwrap();
    bench.enqueue(JOBS).await;
    let all = tokio::time::timeout(WAIT_MAX, begun.acquire_many(JOBS as u32)).await;
    all.expect("all begin").unwrap().forget();
    may_end.add_permits(JOBS);
    let mut stats = working.watch();
    let stored = stats.wait_for(|s| s.completed + s.rejected == JOBS as u64);
    tokio::time::timeout(WAIT_MAX, stored).await.expect("all are stored or given up").unwrap();
    drop(stats);
    assert!(sprung.load(Ordering::Relaxed));
    let stats = working.shutdown(WAIT_MAX).await.unwrap();
    assert!(stats.rejected <= 1, "{stats:?}");
    assert_eq!(bench.client.counts("q").await.unwrap().completed as u64, stats.completed);
}
