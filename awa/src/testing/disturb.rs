//! Repeats, reorders and interrupts handlers, to find those that are not idempotent.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use awa_driver::core::JobId;
use awa_driver::core::attempt::By;
use sha2::{Digest, Sha256};
use tokio::sync::Notify;

use crate::attempt::Attempt;
use crate::client::Client;
use crate::failure::Failure;
use crate::handler::layer::Next;
use crate::worker::Worker;
use crate::workflow::trace::Trace;

/// The most times that one job is disturbed.
const ROUNDS: u8 = 3;

/// Makes `worker` treat its handlers the way crashes and deploys do in production. For each job, and up
/// to three times, `seed` chooses whether to:
///
/// - run other jobs first,
/// - drop the handler at one of its `await`s that has to wait,
/// - drop it after a [step](crate::Attempt::step) has run and before that is stored, or
/// - let the handler finish, discard its result and run it again.
///
/// None of these uses up an attempt. After [`drain`](super::drain), your data should be the same for
/// every seed. A seed repeats its choices, although real I/O can move the place of an interruption.
///
/// If a step or a child is dropped or has its success discarded, and then fails, it is
/// [`Tried::Unknown`](crate::workflow::Tried::Unknown).
///
/// A job fails permanently if a replay takes another path: if it runs a new step, and succeeds without
/// reaching a step or a wait that an earlier run finished.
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
    let jobs = Arc::new(Mutex::new(BTreeMap::<JobId, Earlier>::new()));
    let client = worker.client.clone();
    worker.layer(move |attempt, next| {
        let (jobs, client) = (Arc::clone(&jobs), client.clone());
        async move {
            let jobs = || jobs.lock().unwrap_or_else(PoisonError::into_inner);
            let earlier = jobs().get(&attempt.job()).cloned().unwrap_or_default();
            let disturbance = Disturbance::choose(seed, attempt.job(), earlier.runs);
            jobs().entry(attempt.job()).or_default().runs = earlier.runs.saturating_add(1);
            let handled = run(&client, disturbance, &attempt, next, &earlier.finished).await;
            jobs()
                .entry(attempt.job())
                .or_default()
                .finished
                .extend(attempt.journal().take_finished());
            handled
        }
    })
}

/// A job's earlier runs.
#[derive(Clone, Default)]
struct Earlier {
    runs: u8,
    finished: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug)]
enum Disturbance {
    Postpone,
    /// The handler may wait this often. If it finishes instead, it is repeated.
    Interrupt(u8),
    Repeat,
    /// This many steps are stored, and the next is lost. A handler with fewer steps is repeated.
    LoseStep(u8),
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
            3 if random[1] % 4 == 0 => Some(Self::Repeat),
            3 => Some(Self::LoseStep(random[2] % (1 << (random[3] % 4)))),
            _ => None,
        }
    }
}

async fn run(
    client: &Client,
    disturbance: Option<Disturbance>,
    attempt: &Attempt,
    next: Next,
    earlier: &BTreeSet<String>,
) -> Result<(), Failure> {
    let mut trace = Trace::default();
    if let Some(Disturbance::LoseStep(after)) = disturbance {
        trace.loses_after = Some(after);
    }
    let lost = Arc::clone(&trace.lost);
    attempt.journal().start_trace(trace);
    let check_path = |handled: &Result<(), Failure>| {
        let has_ended = handled.is_ok() && attempt.journal().suspension().is_none();
        match attempt.journal().skipped_step(earlier).filter(|_| has_ended) {
            Some(step) => Err(Failure::permanent(format!(
                "a replay took another path: it left out {step:?}, which an earlier run finished"
            ))),
            None => Ok(()),
        }
    };
    let handler = async { next.run(attempt.clone()).await };
    let Some(disturbance) = disturbance else {
        let handled = handler.await;
        return check_path(&handled).and(handled);
    };
    tracing::info!(?disturbance, "disturbing a handler");
    let handled = match disturbance {
        Disturbance::Postpone => None,
        Disturbance::Interrupt(waits) => interrupt(handler, waits).await,
        Disturbance::Repeat | Disturbance::LoseStep(_) => tokio::select! {
            biased;
            handled = handler => Some(handled),
            () = lost.notified() => None,
        },
    };
    handled.as_ref().map_or(Ok(()), check_path)?;
    let is_doubtful = match &handled {
        None => !matches!(disturbance, Disturbance::Postpone),
        Some(Ok(())) => attempt.journal().suspension().is_none(),
        Some(Err(failure)) => {
            attempt.leaves_doubt(failure) || !matches!(failure.by, By::Handler | By::Worker)
        }
    };
    // This changes nothing if the handler has committed its own success.
    client.release_attempt(attempt, "disturbed by a test", is_doubtful).await?;
    Ok(())
}

/// Runs `handler` until it finishes, or has to wait again after `waits` wake-ups.
async fn interrupt<T>(handler: impl Future<Output = T>, mut waits: u8) -> Option<T> {
    let mut handler = pin!(handler);
    // The task is also polled for other reasons, which must not count.
    let woken = Arc::new(Woken(Notify::new()));
    let waker = Waker::from(Arc::clone(&woken));
    loop {
        if let Poll::Ready(output) = handler.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        waits = waits.checked_sub(1)?;
        woken.0.notified().await;
    }
}

struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
