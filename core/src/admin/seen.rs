//! Makes a change only if the state that its author saw is still stored. The comparison and the change share one transaction.

use alloc::string::String;
use alloc::vec;

use crate::admin::pause::Pause;
use crate::fault::UserError;
use crate::flow::{Limits, Settings};
use crate::names::QueueName;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::schedule::Schedule;
use crate::step::ask::{
    LockLimits, PauseQueue, ReadFlow, ReadGroups, ReadPauses, ReadScheduleStatuses, WaitBriefly,
};
use crate::time::Instant;

/// A queue's limits as they were read. Their version also grows when a group is resumed or gets an override.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SeenLimits {
    queue: QueueName,
    settings: Option<Settings>,
}

impl SeenLimits {
    /// Removed limits count as none, because a claim may delete their settings at any time.
    #[must_use]
    pub fn new(queue: QueueName, settings: Option<Settings>) -> Self {
        Self { queue, settings: settings.filter(|settings| settings.limits.is_some()) }
    }

    /// The queue.
    #[must_use]
    pub const fn queue(&self) -> &QueueName {
        &self.queue
    }

    /// The limits, if the queue has any.
    #[must_use]
    pub fn limits(&self) -> Option<&Limits> {
        self.settings.as_ref()?.limits.as_ref()
    }

    /// See [`Settings::version`].
    #[must_use]
    pub fn version(&self) -> Option<i64> {
        self.settings.as_ref().map(|settings| settings.version)
    }

    async fn are_stored<T: Transaction>(&self, tx: &mut T) -> Result<bool, Stop> {
        let lock = LockLimits { queue: self.queue.clone() };
        let read = ReadFlow { queue: self.queue.clone() };
        let flow = tx.ask((WaitBriefly, lock, read)).await?.2;
        Ok(Self::new(self.queue.clone(), flow.settings) == *self)
    }
}

/// The state that a change was decided on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Seen {
    /// The pause of a queue, or of all queues.
    Pause(Option<QueueName>, Option<Pause>),
    /// A queue's limits, with the overrides of its groups.
    Limits(SeenLimits),
    /// Those, and the end of the named group's pause.
    GroupPause(SeenLimits, String, Option<Instant>),
    /// A schedule's definition and pause, which may be an outline. The schedule may fire meanwhile.
    Schedule(Schedule),
}

impl Seen {
    /// The pause of exactly this queue among `pauses`, or that of all queues.
    #[must_use]
    pub fn pause(queue: Option<QueueName>, pauses: &[Pause]) -> Self {
        let own = pauses.iter().find(|pause| pause.queue == queue && !pause.is_of_copy()).cloned();
        Self::Pause(queue, own)
    }

    /// Locks the state and compares it. A schedule needs no lock, because every write checks its revision.
    async fn is_stored<T: Transaction>(&self, tx: &mut T) -> Result<bool, Stop> {
        match self {
            Self::Pause(queue, _) => {
                let pauses = tx.ask((WaitBriefly, lock_pause(queue.clone()), ReadPauses)).await?.2;
                Ok(Self::pause(queue.clone(), &pauses) == *self)
            }
            Self::Limits(limits) => limits.are_stored(tx).await,
            Self::GroupPause(limits, group, until) => {
                if !limits.are_stored(tx).await? {
                    return Ok(false);
                }
                let queue = limits.queue.clone();
                let read = ReadGroups { queue, names: vec![group.clone()], due: (0, 0), listed: 0 };
                let (_, groups) = tx.ask(read).await?;
                Ok(groups.first().and_then(|group| group.paused_until) == *until)
            }
            Self::Schedule(seen) => {
                let read = ReadScheduleStatuses { name: Some(seen.name.clone()), outlines: true };
                let (_, stored) = tx.ask(read).await?;
                Ok(stored.first().is_some_and(|status| is_same_schedule(&status.schedule, seen)))
            }
        }
    }
}

/// A pause that has long ended locks the queue's row, even if there is none yet. It replaces no pause that is in force, and
/// the pause or resume that follows replaces it.
fn lock_pause(queue: Option<QueueName>) -> PauseQueue {
    let until = Some(Instant::from_unix_us(0));
    PauseQueue { queue, until, by: "awa".into(), reason: "a lock".into() }
}

fn is_same_schedule(stored: &Schedule, seen: &Schedule) -> bool {
    stored.declared_at == seen.declared_at
        && stored.paused_by == seen.paused_by
        && stored.resumed_at == seen.resumed_at
}

/// Runs an operation, unless the state that it relies on has changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IfUnchanged<O> {
    /// Without it, the operation always runs.
    pub seen: Option<Seen>,
    /// An operation that changes this state.
    pub change: O,
}

impl<O: Operation> Operation for IfUnchanged<O> {
    /// The error is [`UserError::ChangedMeanwhile`].
    type Outcome = Result<O::Outcome, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { seen, change } = self;
        if let Some(seen) = seen
            && !seen.is_stored(tx).await?
        {
            return Err(End::With(Err(UserError::ChangedMeanwhile)));
        }
        match change.run(tx).await {
            Ok(outcome) => Ok(Ok(outcome)),
            Err(end) => Err(end.map(Ok)),
        }
    }
}
