//! The actions that the dashboard offers on many jobs.

use awa::parse::TimeParser;
use awa::{Effect, Instant, JobState, Jobs};

use crate::act::GRACE;
use crate::conditions::{Fields, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    RetryDownstream,
    Retry,
    Discard,
    RunNow,
    Cancel,
    Reschedule,
    Move,
}

/// Where a move takes the jobs, or when they are rescheduled for.
#[derive(Clone, Default)]
pub(super) struct Goal {
    pub(super) queue: Option<String>,
    pub(super) priority: Option<i64>,
    pub(super) run_at: Option<Instant>,
}

impl Goal {
    pub(super) fn read(
        action: Action,
        asked: &Fields,
        now: Option<Instant>,
    ) -> Result<Self, String> {
        let given = |name| Some(text(asked, name)).filter(|text| !text.is_empty());
        let mut goal = Self::default();
        if action == Action::Move {
            let priority = given("priority")
                .map(|text| text.parse().map_err(|_| format!("{text:?} is not a priority.")));
            (goal.queue, goal.priority) =
                (given("target").map(String::from), priority.transpose()?);
            if goal.queue.is_none() && goal.priority.is_none() {
                return Err("Give a queue or a priority to move the jobs to.".to_owned());
            }
        } else if action == Action::Reschedule {
            let when = TimeParser::future()
                .assume_utc()
                .parse(text(asked, "at"))
                .map_err(|error| format!("{error}."))?;
            goal.run_at = Some(
                when.absolute()
                    .or(now.map(|now| when.resolve(now)))
                    .ok_or("This request needs a timestamp.")?,
            );
        }
        Ok(goal)
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = (String, String)> {
        let all = [
            ("target", self.queue.clone()),
            ("priority", self.priority.map(|it| it.to_string())),
            ("at", self.run_at.map(Instant::rfc3339)),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)))
    }

    /// Such as ` to mail with priority 1`.
    pub(super) fn described(&self) -> String {
        let parts = [
            self.queue.as_ref().map(|queue| format!(" to {}", crate::words::shown(queue))),
            self.priority.map(|priority| format!(" with priority {priority}")),
            self.run_at.map(|at| format!(" for {} UTC", at.utc())),
        ];
        parts.into_iter().flatten().collect()
    }
}

impl Action {
    /// The actions that a state allows, the usual one first.
    pub(super) const fn of(state: JobState) -> &'static [Self] {
        match state {
            JobState::Failed | JobState::Cancelled => {
                &[Self::RetryDownstream, Self::Retry, Self::Discard]
            }
            JobState::Scheduled | JobState::Retryable => {
                &[Self::RunNow, Self::Cancel, Self::Reschedule, Self::Move]
            }
            JobState::Available | JobState::WaitingExternal => &[Self::Cancel, Self::Move],
            JobState::Running => &[Self::Cancel],
            JobState::Completed => &[],
        }
    }

    pub(super) fn named(name: &str, state: JobState) -> Result<Self, String> {
        let action = Self::of(state).iter().find(|action| action.name() == name);
        action.copied().ok_or_else(|| format!("{name:?} is not an action on {state} jobs."))
    }

    /// The name in forms and in the log.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::RetryDownstream => "retry-downstream",
            Self::Retry => "retry",
            Self::Discard => "discard",
            Self::RunNow => "run-now",
            Self::Cancel => "cancel",
            Self::Reschedule => "reschedule",
            Self::Move => "move",
        }
    }

    pub(super) fn on<'a>(self, jobs: &Jobs<'a>, goal: &Goal) -> awa::Action<'a> {
        match self {
            Self::RetryDownstream => jobs.retry_downstream(),
            Self::Retry => jobs.retry(),
            Self::Discard => jobs.discard(),
            Self::RunNow => jobs.reschedule(None),
            Self::Cancel => jobs.cancel(GRACE),
            Self::Reschedule => jobs.reschedule(goal.run_at.map(awa::system_time)),
            Self::Move => jobs.move_to(goal.queue.as_deref(), goal.priority),
        }
    }

    /// The skips that the sum of its result names. Any other job no longer matches.
    pub(super) const fn skips(self) -> &'static [(&'static str, Effect)] {
        const RACED: (&str, Effect) = ("changed by another session", Effect::Raced);
        match self {
            Self::RetryDownstream | Self::Retry => &[
                RACED,
                ("skipped: args missing", Effect::ArgsMissing),
                ("skipped: unique key in use", Effect::KeyHeld),
            ],
            Self::Discard | Self::RunNow | Self::Reschedule => &[RACED],
            Self::Cancel => &[
                ("already finished", Effect::WrongState),
                ("skipped: claimed or locked", Effect::MayRun),
            ],
            Self::Move => &[RACED, ("already there or started", Effect::WrongState)],
        }
    }
}
