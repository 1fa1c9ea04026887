//! The actions on jobs: their names, their states and their buttons.

use awa::JobState::{self, Completed, Retryable, Scheduled};
use awa::VerbWording;
use awa_core::action::Verb;
use maud::{Markup, html};

use crate::act::GRACE;
use crate::words::counted;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    RetryDownstream,
    Retry,
    RetryForgetting,
    /// Ends the backoff of retryable jobs. Unlike `RunNow`, it leaves scheduled jobs alone.
    RetryNow,
    RunNow,
    Rerun,
    Reschedule,
    Move,
    Cancel,
    Discard,
}

impl Action {
    const ALL: [Self; 10] = [
        Self::RetryDownstream,
        Self::Retry,
        Self::RetryForgetting,
        Self::RetryNow,
        Self::RunNow,
        Self::Rerun,
        Self::Reschedule,
        Self::Move,
        Self::Cancel,
        Self::Discard,
    ];

    /// The states that it applies to.
    pub(super) const fn states(self) -> &'static [JobState] {
        match self {
            Self::RetryDownstream | Self::Retry | Self::RetryForgetting | Self::Discard => {
                Verb::UNSUCCESSFUL
            }
            Self::RetryNow => &[Retryable],
            Self::RunNow | Self::Reschedule => Verb::DEFERRED,
            Self::Rerun => &[Completed],
            Self::Move => Verb::MOVABLE,
            Self::Cancel => Verb::CANCELLABLE,
        }
    }

    pub(crate) const fn wording(self) -> VerbWording {
        match self {
            Self::RetryDownstream | Self::Retry | Self::RetryForgetting => VerbWording::RETRY,
            Self::RetryNow | Self::RunNow => VerbWording::RUN_NOW,
            Self::Rerun => VerbWording::RERUN,
            Self::Reschedule => VerbWording::RESCHEDULE,
            Self::Move => VerbWording::MOVE,
            Self::Cancel => VerbWording::CANCEL,
            Self::Discard => VerbWording::DISCARD,
        }
    }

    /// The choices for jobs in these states. The plan of a retry offers its variants.
    pub(super) fn offered(states: &[JobState]) -> Vec<Self> {
        let is_offered = |action: &Self| match action {
            Self::Retry | Self::RetryForgetting => false,
            Self::RunNow => states.contains(&Scheduled),
            _ => action.states().iter().any(|state| states.contains(state)),
        };
        Self::ALL.into_iter().filter(is_offered).collect()
    }

    pub(super) fn named(name: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|action| action.name() == name).ok_or_else(|| {
            format!(
                "{name:?} is not an action. Use one of {}.",
                Self::ALL.map(Self::name).join(", ")
            )
        })
    }

    /// The name in forms.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::RetryDownstream => "retry-downstream",
            Self::Retry => "retry",
            Self::RetryForgetting => "retry-forgetting",
            Self::RetryNow => "retry-now",
            Self::RunNow => "run-now",
            Self::Rerun => "rerun",
            Self::Reschedule => "reschedule",
            Self::Move => "move",
            Self::Cancel => "cancel",
            Self::Discard => "discard",
        }
    }

    /// The name in the audit log.
    pub(super) const fn logged(self) -> &'static str {
        if matches!(self, Self::RetryNow) { Self::RunNow.name() } else { self.name() }
    }

    pub(super) const fn is_destructive(self) -> bool {
        matches!(self, Self::Cancel | Self::Discard)
    }

    /// The label of a control that leads to its plan.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::RetryDownstream => "Retry…",
            Self::Retry => "Retry only the selected jobs…",
            Self::RetryForgetting => "Retry without stored failures…",
            Self::RetryNow => "Retry now…",
            Self::RunNow => "Run now…",
            Self::Rerun => "Rerun…",
            Self::Reschedule => "Reschedule…",
            Self::Move => "Move…",
            Self::Cancel => "Cancel…",
            Self::Discard => "Discard…",
        }
    }

    /// Such as `Run 3 jobs now`.
    pub(crate) fn command(self, jobs: &str) -> String {
        match self {
            Self::RetryForgetting => format!("Forget failures and retry {jobs}"),
            Self::RetryNow => format!("Retry {jobs} now"),
            Self::RunNow => format!("Run {jobs} now"),
            _ => self.wording().command(jobs),
        }
    }

    /// The primary button of its plan.
    pub(crate) fn button(self, label: &str) -> Markup {
        html! { button.go.gone[self.is_destructive()] { (label) } }
    }

    /// The heading of its result.
    pub(super) fn done(self, changed: u64) -> String {
        match changed {
            0 => format!("No jobs were {}", self.wording().participle),
            _ => self.wording().done(&counted(changed, "job")),
        }
    }

    /// What an operator should know before confirming it.
    pub(super) fn consequences(self) -> Markup {
        html! { @match self {
            Self::RetryDownstream | Self::Retry => p.lede { "A retried job goes to the back of its queue with its attempt count reset." },
            Self::RetryForgetting => p.lede.soon { "Each step or child whose failure is stored runs again, even if its job has compensated for it. Other steps are kept." },
            Self::RetryNow | Self::RunNow => p.lede { "Each job goes to the back of its queue and keeps its attempt count. Pauses and limits still apply." },
            Self::Rerun => p.lede { "Each job stays completed, and a new job with the same args repeats its work." },
            Self::Cancel => p.lede {
                "Running handlers have " (GRACE.as_secs()) " s to stop. Jobs that depend on these, and their children, are cancelled too. "
                "You can retry a cancelled job until Awa deletes it to free space, which may be soon."
            },
            Self::Discard => p.lede.now { "This deletes the jobs and cannot be undone." },
            Self::Reschedule | Self::Move => {}
        } }
    }
}
