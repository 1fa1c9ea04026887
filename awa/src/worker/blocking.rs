//! Warns about handlers that block their thread.
//!
//! Each thread publishes the handler that it is polling, and the worker's heartbeat thread samples
//! them. Unlike timing each poll, this also finds a handler that never returns.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use awa_driver::core::WorkerId;

use crate::job::held::HeldJob;

const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// A poll that this many samples have seen has lasted at least a second.
const SAMPLES_BLOCKED: u32 = 3;

/// One poll of a handler.
struct Polled {
    worker: WorkerId,
    job: Arc<HeldJob>,
    samples: u32,
}

type Slot = Mutex<Option<Polled>>;

/// The slots of all threads that have polled a handler.
static SLOTS: Mutex<Vec<Weak<Slot>>> = Mutex::new(Vec::new());

thread_local! {
    static SLOT: Arc<Slot> = {
        let slot = Arc::default();
        let mut slots = locked(&SLOTS);
        slots.retain(|slot| slot.strong_count() > 0);
        slots.push(Arc::downgrade(&slot));
        slot
    };
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Calls `poll`, which must not panic, with `job` published as this thread's handler.
pub(crate) fn published<T>(worker: WorkerId, job: &Arc<HeldJob>, poll: impl FnOnce() -> T) -> T {
    SLOT.with(|slot| {
        // A handler may drain another worker.
        let outer = locked(slot).replace(Polled { worker, job: Arc::clone(job), samples: 0 });
        let polled = poll();
        *locked(slot) = outer;
        polled
    })
}

/// The job whose handler this thread is polling.
pub(crate) fn current_job() -> Option<Arc<HeldJob>> {
    SLOT.try_with(|slot| Some(Arc::clone(&locked(slot).as_ref()?.job))).ok()?
}

/// Whether any thread is polling this job's handler.
pub(super) fn is_polling(job: &Arc<HeldJob>) -> bool {
    let has_job =
        |slot: Arc<Slot>| locked(&slot).as_ref().is_some_and(|it| Arc::ptr_eq(&it.job, job));
    locked(&SLOTS).iter().filter_map(Weak::upgrade).any(has_job)
}

/// Warns once about each poll in which a handler of `worker` blocks its thread. Never returns.
pub(super) async fn watch(worker: WorkerId) {
    loop {
        tokio::time::sleep(SAMPLE_EVERY).await;
        for job in sample(worker) {
            tracing::warn!(
                job = job.receipt.job.0,
                kind = job.kind.as_str(),
                attempt = job.attempt.0,
                "a handler has blocked its thread for over a second, so it cannot be aborted and may delay other tasks: use spawn_blocking and check Attempt::is_stopping"
            );
        }
    }
}

/// Returns the jobs that this sample finds newly blocked.
fn sample(worker: WorkerId) -> Vec<Arc<HeldJob>> {
    let blocked = |slot: &Weak<Slot>| {
        let slot = slot.upgrade()?;
        let mut slot = locked(&slot);
        let polled = slot.as_mut().filter(|polled| polled.worker == worker)?;
        polled.samples = polled.samples.saturating_add(1);
        (polled.samples == SAMPLES_BLOCKED).then(|| Arc::clone(&polled.job))
    };
    locked(&SLOTS).iter().filter_map(blocked).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::run::tests::job;

    #[test]
    fn only_a_long_poll_is_reported_once_and_by_its_own_worker() {
        let (own, other, job) = (WorkerId(-1), WorkerId(-2), job("k", 1));
        let samples = |worker| [(); 5].map(|()| sample(worker).len());
        assert_eq!(published(own, &job, || samples(own)), [0, 0, 1, 0, 0]);
        assert_eq!(published(own, &job, || samples(other)), [0; 5]);
        assert_eq!([(); 5].map(|()| published(own, &job, || sample(own).len())), [0; 5]);
        assert_eq!(samples(own), [0; 5]);
    }
}
