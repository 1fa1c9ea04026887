//! The table of verbs: what reports, errors, the CLI and the dashboard call each action.

use awa_driver::core::action::Verb;

/// The words for one action. It is public for Awa's own crates, and exempt from the compatibility guarantee.
#[derive(Clone, Copy, Debug)]
pub struct VerbWording {
    /// As in `Would retry 3 jobs`.
    pub infinitive: &'static str,
    /// As in `Retrying 3 jobs`.
    pub progressive: &'static str,
    /// As in `Retried 3 jobs`.
    past: &'static str,
    /// Follows the jobs after those two forms, as in `Made 3 jobs available`.
    complement: &'static str,
    /// As in `No jobs were retried`.
    pub participle: &'static str,
    /// Describes the jobs that it takes if no state is selected.
    pub default_jobs: &'static str,
    /// Why it skips a job in another state.
    pub rule: &'static str,
}

impl VerbWording {
    /// For [`Jobs::retry`](super::Jobs::retry).
    pub const RETRY: Self = Self {
        infinitive: "retry",
        progressive: "Retrying",
        past: "Retried",
        complement: "",
        participle: "retried",
        default_jobs: "failed",
        rule: "only failed and cancelled jobs can be retried",
    };
    /// For [`Jobs::discard`](super::Jobs::discard).
    pub const DISCARD: Self = Self {
        infinitive: "discard",
        progressive: "Discarding",
        past: "Discarded",
        complement: "",
        participle: "discarded",
        default_jobs: "failed",
        rule: "only failed and cancelled jobs can be discarded",
    };
    /// For [`Jobs::cancel`](super::Jobs::cancel).
    pub const CANCEL: Self = Self {
        infinitive: "cancel",
        progressive: "Cancelling",
        past: "Cancelled",
        complement: "",
        participle: "cancelled",
        default_jobs: "unfinished",
        rule: "only unfinished jobs can be cancelled",
    };
    /// For [`Jobs::erase`](super::Jobs::erase).
    pub const ERASE: Self = Self {
        infinitive: "erase",
        progressive: "Erasing",
        past: "Erased",
        complement: "",
        participle: "erased",
        default_jobs: "stored",
        rule: "jobs in any state can be erased",
    };
    /// For [`Jobs::reschedule`](super::Jobs::reschedule).
    pub const RESCHEDULE: Self = Self {
        infinitive: "reschedule",
        progressive: "Rescheduling",
        past: "Rescheduled",
        complement: "",
        participle: "rescheduled",
        default_jobs: "scheduled or retryable",
        rule: "only scheduled and retryable jobs can be rescheduled",
    };
    /// For [`Jobs::reschedule`](super::Jobs::reschedule) without a time.
    pub const RUN_NOW: Self = Self {
        infinitive: "run",
        progressive: "Making",
        past: "Made",
        complement: " available",
        participle: "made available",
        rule: "only scheduled and retryable jobs can be run now",
        ..Self::RESCHEDULE
    };
    /// For [`Jobs::move_to`](super::Jobs::move_to).
    pub const MOVE: Self = Self {
        infinitive: "move",
        progressive: "Moving",
        past: "Moved",
        complement: "",
        participle: "moved",
        default_jobs: "waiting",
        rule: "only waiting jobs can be moved",
    };
    /// For [`Jobs::dead_letter`](super::Jobs::dead_letter).
    pub const DEAD_LETTER: Self = Self {
        complement: " to the dead letters",
        default_jobs: "failed",
        rule: "only failed jobs can become dead letters",
        ..Self::MOVE
    };
    /// For [`Jobs::rerun`](super::Jobs::rerun).
    pub const RERUN: Self = Self {
        infinitive: "rerun",
        progressive: "Enqueuing",
        past: "Enqueued",
        complement: " again",
        participle: "rerun",
        default_jobs: "completed",
        rule: "only completed jobs can be rerun",
    };

    pub(super) const fn of(verb: &Verb) -> Self {
        match verb {
            Verb::Retry(_) => Self::RETRY,
            Verb::Discard => Self::DISCARD,
            Verb::Cancel { .. } => Self::CANCEL,
            Verb::Erase { .. } => Self::ERASE,
            Verb::Reschedule(_) => Self::RESCHEDULE,
            Verb::Move { .. } => Self::MOVE,
            Verb::DeadLetter => Self::DEAD_LETTER,
            Verb::Rerun(_) => Self::RERUN,
        }
    }

    /// Such as `Retry 3 jobs`.
    #[must_use]
    pub fn command(self, jobs: &str) -> String {
        format!("{} {jobs}", capitalized(self.infinitive))
    }

    /// Such as `Making 3 jobs available`.
    #[must_use]
    pub fn doing(self, jobs: &str) -> String {
        format!("{} {jobs}{}", self.progressive, self.complement)
    }

    /// Such as `Made 3 jobs available`.
    #[must_use]
    pub fn done(self, jobs: &str) -> String {
        format!("{} {jobs}{}", self.past, self.complement)
    }

    /// Such as `Only waiting jobs can be moved.`
    #[must_use]
    pub fn rule_sentence(self) -> String {
        capitalized(self.rule) + "."
    }
}

/// `text` must begin with an ASCII letter.
pub(super) fn capitalized(text: &str) -> String {
    text[..1].to_uppercase() + &text[1..]
}
