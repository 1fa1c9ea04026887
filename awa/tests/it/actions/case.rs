//! A test case as data: the events that lead to a state, and a request.

use awa::JobState::{self, *};
use serde::{Deserialize, Serialize};

pub const QUEUES: [&str; 4] = ["plain", "ordered", "plain2", "ordered2"];

#[derive(Clone, Debug)]
pub struct Case {
    pub events: Vec<Event>,
    /// The queues whose next job is running during the action.
    pub running: Vec<usize>,
    pub request: Request,
    /// What happens between a preview and its late confirmation.
    pub meanwhile: Vec<Event>,
}

/// An index into the candidates that exist by then, modulo their number.
#[derive(Clone, Copy, Debug)]
pub struct Pick(pub usize);

impl Pick {
    pub fn of<T>(self, candidates: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all = Vec::from_iter(candidates);
        (!all.is_empty()).then(|| all.swap_remove(self.0 % all.len()))
    }
}

#[derive(Clone, Debug)]
pub enum Event {
    Enqueue(Spec),
    /// A job with the one unique key that all such jobs share.
    Unique(Spec),
    /// A tracked job that depends on these tracked jobs or batches.
    Track(Spec, Vec<Pick>),
    Batch {
        members: Vec<Spec>,
        follow_up: Spec,
        is_strict: bool,
    },
    /// Runs all due jobs.
    Work,
    Advance {
        hours: u32,
    },
    Cancel(Pick),
    Retry(Pick),
    /// Retries a job from the start, which replaces its children.
    Restart(Pick),
    Discard(Pick),
    DeadLetter(Pick),
    Prune {
        keeps_failures: bool,
    },
    Pause(Option<usize>),
    PauseGroup {
        tenant: u8,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Spec {
    pub body: Body,
    pub ending: Ending,
    pub queue: usize,
    /// The group and the ordering key, in ordered queues.
    pub tenant: u8,
    pub is_urgent: bool,
    pub is_scheduled: bool,
    pub hook: Option<Hook>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Body {
    #[default]
    Plain,
    Sleeps,
    AwaitsSignal,
    /// Continues after two steps that fail until the bug is fixed.
    Catches,
    Spawns(Bond, Box<Spec>),
}

/// What a workflow does about its child.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Bond {
    Awaits,
    AwaitsBatch,
    Refunds,
    TimesOut,
    Races,
    Ignores,
    /// Never awaits it, and catches the failure of an unrelated step.
    IgnoresAndCatches,
    /// Never awaits it, and sleeps.
    Outsleeps,
    Detaches,
    AwaitsDetached,
}

impl Bond {
    pub fn is_detached(self) -> bool {
        matches!(self, Self::Detaches | Self::AwaitsDetached)
    }
}

/// How a handler ends until the bug is fixed. After that, it succeeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Ending {
    #[default]
    Succeeds,
    Fails,
    BacksOff,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Hook {
    OnFailure,
    OnFailureOrCancel,
}

#[derive(Clone, Debug)]
pub struct Request {
    pub verb: Verb,
    pub target: Target,
    pub limit: Option<u64>,
    pub page_size: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verb {
    Retry(Retry),
    Discard,
    DeadLetter,
    Cancel,
    CancelTree { with_detached: bool },
    Reschedule { hours: Option<u32> },
    Move { queue: Option<usize>, priority: Option<i64>, splits_keys: bool },
    Rerun,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Retry {
    pub revives: Revives,
    pub skips_abandoned: bool,
    pub forget: Option<Forget>,
    pub has_new_args: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Revives {
    #[default]
    OnlySelected,
    ByDefault,
    Downstream,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Forget {
    Failures,
    FailureOf(&'static str),
    From(&'static str),
    Everything,
}

impl Verb {
    pub fn states(self) -> &'static [JobState] {
        match self {
            Self::Retry(_) | Self::Discard => &[Failed, Cancelled],
            Self::DeadLetter => &[Failed],
            Self::Cancel | Self::CancelTree { .. } => {
                &[Available, Scheduled, Retryable, Running, WaitingExternal]
            }
            Self::Reschedule { .. } => &[Scheduled, Retryable],
            Self::Move { .. } => &[Available, Scheduled, Retryable, WaitingExternal],
            Self::Rerun => &[Completed],
        }
    }

    pub fn takes_one_id(self) -> bool {
        let Self::Retry(retry) = self else { return false };
        retry.has_new_args || matches!(retry.forget, Some(Forget::From(_) | Forget::Everything))
    }
}

#[derive(Clone, Debug)]
pub enum Target {
    /// The jobs that share something with a job to which the verb applies.
    Like(Pick, Term),
    /// Any ids, including those of batches and of pruned jobs.
    Ids(Vec<Pick>),
    /// One job or batch. The first event's is called `j1`.
    Named(&'static str),
}

#[derive(Clone, Copy, Debug)]
pub enum Term {
    Name,
    Kind,
    Queue,
    Tenant,
    State,
    Anything,
}
