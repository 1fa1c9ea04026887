//! Repeats, reorders and interrupts handlers, to find those that are not idempotent.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Wake, Waker};

use awa_driver::core::JobId;
use sha2::{Digest, Sha256};
use tokio::sync::Notify;

use crate::attempt::Attempt;
use crate::client::Client;
use crate::failure::Failure;
use crate::handler::layer::Next;
use crate::worker::Worker;

/// The most times that one job is disturbed.
const ROUNDS: u8 = 3;

/// Makes `worker` treat its handlers the way crashes and deploys do in production. For each job, and up
/// to three times, `seed` chooses whether to:
///
/// - run other jobs first,
/// - drop the handler at one of its `await`s that has to wait, or
/// - let the handler finish, discard its result and run it again.
///
/// None of these uses up an attempt. After [`drain`](super::drain), your data should be the same for
/// every seed. A seed repeats its choices, although real I/O can move the place of an interruption.
///
/// ```
/// # use std::sync::{Arc, atomic::{AtomicU32, Ordering::SeqCst}};
/// # use awa::{Job, Worker, testing};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), awa::Error> {
/// let mut charges = Vec::new();
/// for seed in 0..10 {
///     let (client, charged) = (testing::client(&[]).await?, Arc::new(AtomicU32::new(0)));
///     client.enqueue(Job::new("charge", &17)).await?;
///     let counter = Arc::clone(&charged);
///     let worker = Worker::new(client).queue("default", 1).handler_of("charge", move |_, _: u32| {
///         counter.fetch_add(1, SeqCst); // not idempotent
///         async { Ok(()) }
///     });
///     testing::drain(testing::disturb(worker, seed)).await?;
///     charges.push(charged.load(SeqCst));
/// }
/// assert!(charges.iter().any(|times| *times > 1), "some seed charges twice");
/// # Ok(())
/// # }
/// ```
#[must_use]
pub fn disturb(worker: Worker, seed: u64) -> Worker {
    let rounds = Mutex::new(BTreeMap::<JobId, u8>::new());
    let client = worker.client.clone();
    worker.layer(move |attempt, next| {
        let mut rounds = rounds.lock().unwrap_or_else(PoisonError::into_inner);
        let round = rounds.entry(attempt.job()).or_default();
        let disturbance = Disturbance::choose(seed, attempt.job(), *round);
        *round = round.saturating_add(1);
        run(client.clone(), disturbance, attempt, next)
    })
}

#[derive(Clone, Copy, Debug)]
enum Disturbance {
    Postpone,
    /// The handler may wait this often. If it finishes instead, it is repeated.
    Interrupt(u8),
    Repeat,
}

impl Disturbance {
    fn choose(seed: u64, job: JobId, round: u8) -> Option<Self> {
        let hash = Sha256::new().chain_update(seed.to_le_bytes()).chain_update(job.0.to_le_bytes());
        let random = hash.chain_update([round]).finalize();
        match random[0] % 5 {
            _ if round >= ROUNDS => None,
            0 => Some(Self::Postpone),
            // Early waits are likelier, since most handlers have few.
            1 | 2 => Some(Self::Interrupt(random[1] % (2 << (random[2] % 4)))),
            3 => Some(Self::Repeat),
            _ => None,
        }
    }
}

async fn run(
    client: Client,
    disturbance: Option<Disturbance>,
    attempt: Attempt,
    next: Next,
) -> Result<(), Failure> {
    let Some(disturbance) = disturbance else { return next.run(attempt).await };
    tracing::info!(?disturbance, "disturbing a handler");
    match disturbance {
        Disturbance::Postpone => {}
        Disturbance::Repeat => drop(next.run(attempt.clone()).await),
        Disturbance::Interrupt(waits) => interrupt(next.run(attempt.clone()), waits).await,
    }
    // This changes nothing if the handler has committed its own success.
    client.hand_back(&attempt, "disturbed by a test").await?;
    Ok(())
}

/// Runs `handler` until it has to wait again after `waits` wake-ups.
async fn interrupt(handler: impl Future, mut waits: u8) {
    let mut handler = pin!(handler);
    // The task is also polled for other reasons, which must not count.
    let woken = Arc::new(Woken(Notify::new()));
    let waker = Waker::from(Arc::clone(&woken));
    while handler.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() && waits > 0 {
        waits -= 1;
        woken.0.notified().await;
    }
}

struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
