//! Makes a change only if the state that its author saw is still stored. The comparison and the change share one transaction.

use alloc::string::String;
use alloc::vec;

use crate::admin::pause::Pause;
use crate::fault::UserError;
use crate::flow::{Limit, Limits, Settings};
use crate::names::QueueName;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::schedule::Schedule;
use crate::step::ask::{
    LockLimits, PauseQueue, ReadFlow, ReadGroups, ReadPauses, ReadSchedules, WaitBriefly,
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

    /// Whether the queue has groups, which would end if `limits` replaced these.
    #[must_use]
    pub fn is_regrouped_by(&self, limits: Option<&Limits>) -> bool {
        let grouping = self.limits().and_then(Limits::group_arg);
        grouping.is_some() && grouping != limits.and_then(Limits::group_arg)
    }

    /// Locks the queue's limits, and returns them as they are now.
    async fn lock<T: Transaction>(&self, tx: &mut T) -> Result<Self, Stop> {
        let lock = LockLimits { queue: self.queue.clone() };
        let read = ReadFlow { queue: self.queue.clone() };
        let flow = tx.ask((WaitBriefly, lock, read)).await?.2;
        Ok(Self::new(self.queue.clone(), flow.settings))
    }

    /// Reads a group's override and the end of its pause.
    async fn read_group<T: Transaction>(
        &self,
        tx: &mut T,
        group: &str,
    ) -> Result<(Limit, Option<Instant>), Stop> {
        let queue = self.queue.clone();
        let read = ReadGroups::named(queue, vec![group.into()]);
        let (_, groups) = tx.ask(read).await?;
        Ok(groups.first().map(|group| (group.limit, group.paused_until)).unwrap_or_default())
    }
}

/// The state that a change was decided on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Seen {
    /// The pause of a queue, or of all queues.
    Pause(Option<QueueName>, Option<Pause>),
    /// A queue's own limits. Its groups may change meanwhile.
    Limits(SeenLimits),
    /// A queue's own limits, and the named group's override.
    Override(SeenLimits, String, Limit),
    /// A queue's limits at their version, which covers the overrides of all its groups.
    Groups(SeenLimits),
    /// The same, and the end of the named group's pause. Only the version tells two endless pauses apart.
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
            Self::Limits(seen) => Ok(seen.lock(tx).await?.limits() == seen.limits()),
            Self::Override(seen, group, limit) => {
                let stored = seen.lock(tx).await?;
                let (own, _) = seen.read_group(tx, group).await?;
                Ok(stored.limits() == seen.limits() && own == *limit)
            }
            Self::Groups(seen) => Ok(seen.lock(tx).await? == *seen),
            Self::GroupPause(seen, group, until) => {
                let stored = seen.lock(tx).await?;
                let (_, paused_until) = seen.read_group(tx, group).await?;
                Ok(stored == *seen && paused_until == *until)
            }
            Self::Schedule(seen) => {
                let read = ReadSchedules { name: Some(seen.name.clone()), outlines: true };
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
