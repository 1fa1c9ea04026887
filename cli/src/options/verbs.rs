//! The commands that change selected jobs: their states, their examples, and which of them suits another state.

use awa::JobState::{
    self, Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled, WaitingExternal,
};
use awa::VerbWording;
use awa_core::action;
use clap::Command;

const EXAMPLES: &str = include_str!("examples.txt");
const HELP_TEMPLATE: &str =
    "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Retry,
    Rerun,
    Cancel,
    Discard,
    Erase,
    Reschedule,
    Move,
    DeadLetter,
}

impl Verb {
    pub(super) fn named(name: &str) -> Option<Self> {
        use Verb::{Cancel, DeadLetter, Discard, Erase, Move, Rerun, Reschedule, Retry};
        let all = [Retry, Rerun, Cancel, Discard, Erase, Reschedule, Move, DeadLetter];
        all.into_iter().find(|verb| verb.name() == name)
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Rerun => "rerun",
            Self::Cancel => "cancel",
            Self::Discard => "discard",
            Self::Erase => "erase",
            Self::Reschedule => "reschedule",
            Self::Move => "move",
            Self::DeadLetter => "dead-letter",
        }
    }

    pub(crate) const fn wording(self) -> VerbWording {
        match self {
            Self::Retry => VerbWording::RETRY,
            Self::Rerun => VerbWording::RERUN,
            Self::Cancel => VerbWording::CANCEL,
            Self::Discard => VerbWording::DISCARD,
            Self::Erase => VerbWording::ERASE,
            Self::Reschedule => VerbWording::RESCHEDULE,
            Self::Move => VerbWording::MOVE,
            Self::DeadLetter => VerbWording::DEAD_LETTER,
        }
    }

    /// What the command does, to follow its name in a suggestion.
    pub(crate) const fn purpose(self) -> &'static str {
        match self {
            Self::Retry => "retries failed or cancelled jobs",
            Self::Rerun => "runs completed jobs again now, as new jobs with the same args",
            Self::Cancel => "cancels unfinished jobs",
            Self::Discard => "removes failed or cancelled jobs",
            Self::Erase => "removes jobs in any state, with their data",
            Self::Reschedule => "runs scheduled or retryable jobs now",
            Self::Move => "moves waiting jobs",
            Self::DeadLetter => "moves failed jobs to the dead letters",
        }
    }

    /// The states that it takes if none is selected.
    pub(crate) const fn default_states(self) -> &'static [JobState] {
        match self {
            Self::Retry | Self::Discard | Self::DeadLetter => &[Failed],
            Self::Rerun => &[Completed],
            Self::Erase => &JobState::ALL,
            Self::Cancel => action::Verb::CANCELLABLE,
            Self::Reschedule => action::Verb::DEFERRED,
            Self::Move => action::Verb::MOVABLE,
        }
    }

    /// The states that can be selected.
    pub(crate) const fn states(self) -> &'static [JobState] {
        match self {
            Self::Retry => &[Failed, Cancelled, Retryable],
            Self::Discard => action::Verb::UNSUCCESSFUL,
            Self::Rerun
            | Self::Cancel
            | Self::Erase
            | Self::Reschedule
            | Self::Move
            | Self::DeadLetter => self.default_states(),
        }
    }

    /// Another command with the same intent, for jobs in this state.
    pub(crate) fn instead(self, state: JobState) -> Option<Self> {
        let (to_run, to_remove) = match state {
            Available | Running | WaitingExternal => (None, Some(Self::Cancel)),
            Scheduled | Retryable => (Some(Self::Reschedule), Some(Self::Cancel)),
            Completed => (Some(Self::Rerun), None),
            Failed => (Some(Self::Retry), Some(Self::Discard)),
            Cancelled => (Some(Self::Retry), None),
        };
        let other = match self {
            Self::Retry | Self::Rerun | Self::Reschedule => to_run,
            Self::Cancel | Self::Discard => to_remove,
            Self::Erase | Self::Move | Self::DeadLetter => None,
        };
        other.filter(|other| *other != self)
    }
}

/// Gives an action its examples, and a usage that does not list every condition.
pub(super) fn with_help(command: Command) -> Command {
    let Some(verb) = Verb::named(command.get_name()) else { return command };
    let start = format!("awa {} ", verb.name());
    let examples = EXAMPLES.split("\n\n").find(|block| block.contains(&start)).unwrap_or_default();
    let examples = examples.trim_end().replace('\n', "\n  ");
    let goal = if verb == Verb::Move { " <--to <QUEUE>|--priority <PRIORITY>>" } else { "" };
    let header = *command.get_styles().get_header();
    command
        .before_help(format!("{header}Examples:{header:#}\n  {examples}"))
        .override_usage(format!("{start}[OPTIONS] <ID...|TERM...|--all>{goal}"))
        .help_template(HELP_TEMPLATE)
}
