//! Gathers attempts until their chunk is full or due.
//!
//! No task watches the chunk. Each waiting attempt has a timer, and the first that fires starts the call for all.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::{Field, UserError, in_range, limits, span_in_range};
use tokio::sync::oneshot::error::RecvError;
use tokio::time::{Instant, timeout};

use super::call::{Callee, Member, withdrawn};
use crate::attempt::Attempt;
use crate::failure::Failure;
use crate::handler::Handled;

/// The waiting jobs of one chunk handler.
pub(crate) struct Gatherer {
    pub(crate) size: u32,
    pub(crate) delay: Duration,
    callee: Arc<Callee>,
    /// Whether jobs run one at a time, so that waiting for more is useless.
    is_sequential: AtomicBool,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// By ticket, which is the order of arrival.
    members: BTreeMap<u64, Member>,
    next_ticket: u64,
}

/// An attempt's claim to a place in the chunk. Dropping it withdraws the attempt, unless the call has begun.
struct Ticket<'a> {
    gatherer: &'a Gatherer,
    number: u64,
}

impl Gatherer {
    pub(super) fn new(size: u32, delay: Duration, callee: Callee) -> Result<Arc<Self>, UserError> {
        in_range(Field::ChunkSize, size.into(), 1, u32::MAX.into())?;
        span_in_range(Field::ChunkDelay, delay, Duration::ZERO, limits::DELAY_MAX)?;
        Ok(Arc::new(Self {
            size,
            delay,
            callee: Arc::new(callee),
            is_sequential: AtomicBool::new(false),
            waiting: Mutex::default(),
        }))
    }

    pub(crate) fn kind(&self) -> &'static str {
        self.callee.kind
    }

    /// Gives each job a call of its own, without a delay.
    #[cfg(feature = "testing")]
    pub(crate) fn run_sequentially(&self) {
        self.is_sequential.store(true, Ordering::Relaxed);
    }

    /// The handler of one attempt.
    pub(super) fn handle(self: Arc<Self>, attempt: Attempt) -> Handled {
        Box::pin(async move {
            let (member, mut outcome) = Member::new(attempt.clone());
            if self.runs_alone(&attempt) {
                self.callee.start(vec![member]);
                return received(outcome.await);
            }
            let ticket = self.join(member);
            tokio::select! {
                biased;
                outcome = &mut outcome => return received(outcome),
                _ = attempt.stop_requested() => if ticket.withdraw() {
                    return Err(withdrawn(&attempt));
                },
                () = self.due(&attempt) => ticket.start_call(),
            }
            received(outcome.await)
        })
    }

    /// A job that may have killed a worker must not take other jobs with it again. Jobs that fail together are often retried
    /// together, so the last retry runs alone too: otherwise one job that hangs or panics could use up the others' attempts.
    fn runs_alone(&self, attempt: &Attempt) -> bool {
        let is_last_retry = attempt.number() > 1 && attempt.number() >= attempt.max_attempts();
        self.is_sequential.load(Ordering::Relaxed)
            || attempt.claimed().payload().is_suspect()
            || is_last_retry
    }

    fn join(&self, member: Member) -> Ticket<'_> {
        let mut waiting = self.lock();
        let number = waiting.next_ticket;
        waiting.next_ticket += 1;
        waiting.members.insert(number, member);
        if waiting.members.len() >= self.size as usize {
            self.start(waiting);
        }
        Ticket { gatherer: self, number }
    }

    /// Resolves when the attempt has waited long enough. Half its time is kept for the call, and no more jobs arrive during a shutdown.
    async fn due(&self, attempt: &Attempt) {
        let time_left = attempt.deadline().map(|at| at.saturating_duration_since(Instant::now()));
        let wait = time_left.map_or(self.delay, |left| self.delay.min(left / 2));
        let mut drain = attempt.worker().drain.subscribe();
        // Both results mean that the chunk is due.
        drop(timeout(wait, drain.wait_for(Option::is_some)).await);
    }

    fn start(&self, mut waiting: MutexGuard<'_, Waiting>) {
        let members = std::mem::take(&mut waiting.members);
        drop(waiting);
        self.callee.start(members.into_values().collect());
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket<'_> {
    /// Returns whether the attempt was still waiting.
    fn withdraw(&self) -> bool {
        let member = self.gatherer.lock().members.remove(&self.number);
        member.is_some()
    }

    /// Starts the call of this attempt's chunk, unless another attempt has.
    fn start_call(&self) {
        let waiting = self.gatherer.lock();
        if waiting.members.contains_key(&self.number) {
            self.gatherer.start(waiting);
        }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}

fn received(outcome: Result<Result<(), Failure>, RecvError>) -> Result<(), Failure> {
    outcome.unwrap_or_else(|_| Err(Failure::unknown("the task of the job's chunk ended early")))
}
