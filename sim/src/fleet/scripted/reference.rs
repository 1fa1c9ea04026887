//! Predicts, from what a handler did, what observers must see and what must be stored.
//!
//! It follows the documentation, and shares no code with the worker.

use std::ops::RangeInclusive;
use std::time::Duration;

use awa::JobState;
use awa::worker::{OutcomeKind, StopReason};
use tracing::Level;

use super::settings::typed_backoff;
use super::verdict::{COMPLAINT, Verdict};
use super::window::SECOND;

/// How often one worker releases a job for a lost lease.
const FREE_LEASE_LOSSES: u32 = 2;
const FIRST_UNSUPPORTED_DELAY: Duration = Duration::from_secs(60);

/// What happened in an attempt.
#[derive(Clone, Debug, Default)]
pub(super) struct Conduct {
    /// `None`: the handler was aborted.
    pub(super) verdict: Option<Verdict>,
    pub(super) stop: Option<StopReason>,
    /// Whether the handler has asked about that stop, and so may have left work undone.
    pub(super) has_seen_stop: bool,
    pub(super) suspension: Option<Suspension>,
    /// Whether the handler has used a name twice, which fails the job whatever it does next.
    pub(super) has_reused_name: bool,
    pub(super) own_end: OwnEnd,
    /// Whether its worker was shutting down, and may leave wake-ups to the leader.
    pub(super) is_draining: bool,
    /// Whether the handler has asked about that shutdown.
    pub(super) has_noticed_shutdown: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Suspension {
    /// `waiting_external`, or `scheduled` for a sleep.
    pub(super) state: JobState,
    pub(super) delay: RangeInclusive<Duration>,
}

/// What a handler did to end its attempt itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum OwnEnd {
    #[default]
    Nothing,
    /// Its last transaction was dropped.
    Dropped,
    /// It never learned whether its transaction committed.
    Unconfirmed {
        has_committed: bool,
    },
    Committed,
    HandedBack,
}

impl OwnEnd {
    pub(super) const fn has_committed(self) -> bool {
        matches!(self, Self::Committed | Self::Unconfirmed { has_committed: true })
    }
}

/// What observers must see.
#[derive(Debug)]
pub(super) struct Prediction {
    pub(super) kind: OutcomeKind,
    pub(super) state: JobState,
    /// A part of the error's text.
    pub(super) error: Option<&'static str>,
    pub(super) delay: Option<RangeInclusive<Duration>>,
}

impl Prediction {
    /// The levels at which the outcome may be logged, down to `info`.
    pub(super) fn levels(&self, conduct: &Conduct) -> &'static [Option<Level>] {
        use OutcomeKind::{Completed, DeadlineExceeded, Failed, Panicked, Unsupported};
        let has_returned_error = conduct.verdict.is_some_and(|verdict| verdict != Verdict::Succeed);
        let is_handlers = has_returned_error && conduct.stop != Some(StopReason::LeaseLost);
        match (self.kind, self.state) {
            (_, JobState::Failed) | (Panicked | DeadlineExceeded, JobState::Retryable) => {
                &[Some(Level::WARN)]
            }
            (_, JobState::Cancelled) => &[Some(Level::INFO)],
            (Failed, _) if is_handlers => &[Some(Level::INFO)],
            (Failed | Unsupported, _) => &[Some(Level::INFO), Some(Level::WARN)],
            (Completed, _) if conduct.own_end == OwnEnd::Committed => &[None, Some(Level::WARN)],
            _ => &[None],
        }
    }

    const fn plain(kind: OutcomeKind, state: JobState) -> Self {
        Self { kind, state, error: None, delay: None }
    }

    const fn last(kind: OutcomeKind, state: JobState, error: &'static str) -> Self {
        Self { kind, state, error: Some(error), delay: None }
    }
}

/// The parts of a job's row that its attempts change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) state: JobState,
    pub(super) attempt: i16,
    pub(super) run_lease: i64,
    /// Each failed attempt's number and error.
    pub(super) errors: Vec<(i64, String)>,
    pub(super) progress: Option<u64>,
}

pub(super) struct Reference {
    pub(super) record: Record,
    pub(super) max_attempts: i16,
    pub(super) has_own_backoff: bool,
    pub(super) unsupported_limit: Duration,
    /// The delays of the latest outcomes, if they were all unsupported.
    pub(super) unsupported: Vec<Duration>,
    /// How often the current worker has aborted the job for a lost lease.
    pub(super) lease_losses: u32,
    /// Whether the current attempt has moved the checkpoint, and so counts as the first.
    pub(super) has_new_checkpoint: bool,
}

impl Reference {
    pub(super) const fn claimed(&mut self) {
        self.record.state = JobState::Running;
        self.record.attempt += 1;
        self.record.run_lease += 1;
        self.has_new_checkpoint = false;
    }

    pub(super) const fn retried(&mut self) {
        self.record.state = JobState::Available;
        self.record.attempt = 0;
    }

    pub(super) fn predict(&mut self, conduct: &Conduct) -> Prediction {
        let unsupported = std::mem::take(&mut self.unsupported);
        let prediction = match (conduct.own_end, &conduct.suspension) {
            (OwnEnd::Committed, _) => {
                Prediction::plain(OutcomeKind::Completed, JobState::Completed)
            }
            (OwnEnd::HandedBack, _) => {
                Prediction::plain(OutcomeKind::Released, JobState::Available)
            }
            (_, Some(Suspension { state, delay })) => Prediction {
                delay: Some(SECOND.max(*delay.start())..=SECOND.max(*delay.end())),
                ..Prediction::plain(OutcomeKind::Snoozed, *state)
            },
            (_, None) if conduct.has_reused_name => {
                Prediction::last(OutcomeKind::FailedPermanently, JobState::Failed, "is given twice")
            }
            (_, None) => self.of_handler(conduct, unsupported),
        };
        let is_cancelled = conduct.stop == Some(StopReason::Cancelled);
        let kind = match prediction.kind {
            OutcomeKind::Completed | OutcomeKind::FailedPermanently => return prediction,
            _ if !is_cancelled => return prediction,
            OutcomeKind::Panicked => OutcomeKind::Panicked,
            _ => OutcomeKind::Cancelled,
        };
        self.unsupported.clear();
        Prediction::last(kind, JobState::Cancelled, prediction.error.unwrap_or_default())
    }

    fn of_handler(&mut self, conduct: &Conduct, unsupported: Vec<Duration>) -> Prediction {
        use OutcomeKind::{Completed, Failed, FailedPermanently, Panicked, Snoozed};
        let own_backoff = self.has_own_backoff.then(|| typed_backoff(self.failures()));
        let verdict = match (conduct.verdict, conduct.stop) {
            (None | Some(Verdict::Stopped), Some(reason)) => return self.of_stop(reason),
            (Some(Verdict::Succeed), Some(reason)) if conduct.has_seen_stop => {
                return self.of_stop(reason);
            }
            (Some(Verdict::Stopped), None) if conduct.has_noticed_shutdown => {
                return self.of_stop(StopReason::Shutdown);
            }
            (verdict, _) => verdict.unwrap_or(Verdict::Stopped),
        };
        match verdict {
            Verdict::Succeed if conduct.own_end == OwnEnd::Nothing => {
                Prediction::plain(Completed, JobState::Completed)
            }
            Verdict::Succeed if conduct.own_end == OwnEnd::Dropped => {
                self.failure(Failed, "without a commit", None)
            }
            Verdict::Succeed => self.failure(Failed, "did not answer the COMMIT", None),
            Verdict::Retry | Verdict::RetryNever => self.failure(Failed, COMPLAINT, own_backoff),
            Verdict::RetryAfter(delay) | Verdict::PauseGroup(delay) => {
                self.failure(Failed, COMPLAINT, Some(delay))
            }
            Verdict::Cancelled | Verdict::Stopped => self.failure(Failed, "stopped", own_backoff),
            Verdict::Panic => self.failure(Panicked, COMPLAINT, None),
            Verdict::Permanent => Prediction::last(FailedPermanently, JobState::Failed, COMPLAINT),
            Verdict::Snooze(delay) => Prediction {
                delay: Some(delay.max(SECOND)..=delay.max(SECOND)),
                ..Prediction::plain(Snoozed, JobState::Scheduled)
            },
            Verdict::Unsupported => self.deferral(unsupported),
        }
    }

    fn of_stop(&mut self, reason: StopReason) -> Prediction {
        self.lease_losses += u32::from(reason == StopReason::LeaseLost);
        match reason {
            StopReason::Deadline => self.failure(OutcomeKind::DeadlineExceeded, "deadline", None),
            StopReason::Cancelled => self.failure(OutcomeKind::Failed, "", None),
            StopReason::LeaseLost if self.lease_losses > FREE_LEASE_LOSSES => {
                self.failure(OutcomeKind::Failed, "heartbeats", None)
            }
            _ if self.max_attempts == 1 => {
                Prediction::last(OutcomeKind::Interrupted, JobState::Failed, "only one attempt")
            }
            _ if self.has_new_checkpoint && self.record.attempt > 1 => Prediction {
                delay: Some(Duration::ZERO..=Duration::ZERO),
                ..Prediction::plain(OutcomeKind::Interrupted, JobState::Scheduled)
            },
            _ => Prediction::plain(OutcomeKind::Interrupted, JobState::Available),
        }
    }

    /// The number that the current attempt counts as.
    const fn counted(&self) -> i16 {
        if self.has_new_checkpoint { 1 } else { self.record.attempt }
    }

    fn failures(&self) -> u32 {
        self.counted().unsigned_abs().into()
    }

    /// A failure that counts. Without a `delay`, the default backoff applies.
    fn failure(
        &self,
        kind: OutcomeKind,
        error: &'static str,
        delay: Option<Duration>,
    ) -> Prediction {
        if self.counted() >= self.max_attempts {
            return Prediction::last(kind, JobState::Failed, error);
        }
        let backoff = SECOND * (1 << (self.failures() - 1));
        let delay = delay.map_or(backoff..=backoff * 5 / 4, |delay| delay..=delay);
        Prediction { delay: Some(delay), ..Prediction::last(kind, JobState::Retryable, error) }
    }

    /// The outcome of a job that the worker cannot run, after these earlier delays.
    fn deferral(&mut self, mut earlier: Vec<Duration>) -> Prediction {
        let left = self.unsupported_limit.saturating_sub(earlier.iter().sum());
        if left.is_zero() {
            return Prediction::last(OutcomeKind::Unsupported, JobState::Failed, "");
        }
        let delay = earlier.last().map_or(FIRST_UNSUPPORTED_DELAY, |last| 2 * *last).min(left);
        earlier.push(delay);
        self.unsupported = earlier;
        let deferred = Prediction::last(OutcomeKind::Unsupported, JobState::Scheduled, "");
        Prediction { delay: Some(delay..=delay), ..deferred }
    }

    /// Applies an outcome to the record. `error` is the whole text that observers saw.
    pub(super) fn store(&mut self, state: JobState, error: Option<&str>) {
        let counted = self.counted();
        let record = &mut self.record;
        record.state = state;
        match state {
            JobState::Completed => record.progress = None,
            JobState::Retryable | JobState::Failed | JobState::Cancelled => {
                record.errors.extend(error.map(|error| (record.attempt.into(), error.to_owned())));
                if state == JobState::Retryable {
                    record.attempt = counted;
                }
            }
            JobState::Scheduled | JobState::WaitingExternal => record.attempt = counted - 1,
            JobState::Available | JobState::Running => record.attempt -= 1,
        }
    }
}
