//! Pauses a queue.

use alloc::format;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::admin::pause::{HANDLER, Pause};
use crate::fault::{Field, UserError};
use crate::ids::JobId;
use crate::limits::{NAME_BYTES_MAX, REASON_BYTES_MAX};
use crate::names::{QueueName, check_name};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::ring::Ring;
use crate::step::ask::{ObserveRing, PauseQueue, PauseQueuesFor, ReadPauses, WaitBriefly};
use crate::time::{Instant, Span};

/// Pauses a queue, or all queues. Of two pauses of the same the longer one holds: a program that pauses a queue for a
/// moment must not end the pause of an operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BeginPause(PauseQueue);

/// The result of pausing a queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PauseOutcome {
    /// The queue is paused as requested.
    Paused(Pause),
    /// This existing pause lasts at least as long, so the new pause and its reason were not stored.
    Longer(Pause),
}

impl PauseOutcome {
    /// Returns the pause in effect.
    #[must_use]
    pub const fn holds(&self) -> &Pause {
        match self {
            Self::Paused(pause) | Self::Longer(pause) => pause,
        }
    }
}

impl BeginPause {
    /// Pauses `queue`, or all queues, until `until`, or until it is resumed.
    ///
    /// # Errors
    /// `by` or `reason` is empty, too long, or holds a control character.
    pub fn new(
        queue: Option<QueueName>,
        until: Option<Instant>,
        by: &str,
        reason: &str,
    ) -> Result<Self, UserError> {
        check_name(by, Field::PausedBy, NAME_BYTES_MAX)?;
        check_name(reason, Field::Reason, REASON_BYTES_MAX)?;
        Ok(Self(PauseQueue { queue, until, by: by.into(), reason: reason.into() }))
    }

    /// The write alone, for a caller's transaction. It doesn't tell which pause holds.
    #[must_use]
    pub fn into_write(self) -> PauseQueue {
        self.0
    }
}

impl Operation for BeginPause {
    /// `None`: nothing was paused, because `until` lies in the past on the database's clock.
    type Outcome = Option<PauseOutcome>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let asked = self.0.clone();
        let clock = asked.until.map(|_| ObserveRing { ring: Ring::Queue });
        // A caller may have paused or resumed the same in a transaction that stays open.
        let ((), (), pauses, view) = tx.ask((WaitBriefly, self.0, ReadPauses, clock)).await?;
        let holds = pauses.into_iter().find(|pause| pause.queue == asked.queue);
        let is_past = asked.until.zip(view).is_some_and(|(until, view)| until <= view.now);
        let Some(pause) = holds.filter(|_| !is_past) else { return Err(End::With(None)) };
        let is_own =
            (pause.until, &pause.by, &pause.reason) == (asked.until, &asked.by, &asked.reason);
        Ok(Some(if is_own { PauseOutcome::Paused(pause) } else { PauseOutcome::Longer(pause) }))
    }
}

/// The step that stores the longest pause that these jobs' handlers request for each queue.
pub(crate) fn requested_by_handlers(
    mut asked: Vec<(JobId, QueueName, Span)>,
) -> Option<PauseQueuesFor> {
    asked.sort_by_key(|(job, queue, span)| (queue.clone(), Reverse(*span), *job));
    asked.dedup_by(|later, first| later.1 == first.1);
    let pause = |(job, queue, span)| (queue, span, format!("job {job} requested a delay"));
    let pauses: Vec<_> = asked.into_iter().map(pause).collect();
    (!pauses.is_empty()).then(|| PauseQueuesFor { by: HANDLER.into(), pauses })
}
