//! What an action would do, or has done.

use std::fmt;

use awa_driver::core::action::{Effect, JobCount, Note, Tally, Verb};
use awa_driver::core::{FoundJob, Instant, Pause, counted};

use super::Selection;
use super::action::Previewed;
use super::verbs::{VerbWording, capitalized};

/// The plan or the result of an [`Action`](super::Action): the number of jobs with each [`Effect`], and a sample of them. A plan
/// is a forecast, so the result differs if jobs change in between. `Display` writes a line for each effect.
#[derive(Clone, Debug)]
pub struct ActionReport {
    pub(super) verb: Verb,
    pub(super) is_plan: bool,
    pub(super) selection: Selection,
    pub(super) matched: u64,
    pub(super) tally: Tally,
    pub(super) jobs: Vec<FoundJob>,
    pub(super) previewed: Previewed,
    pub(super) pruned_failed: Option<i64>,
    pub(super) retained_since: Option<Instant>,
    pub(super) pauses: Vec<Pause>,
    pub(super) escaped_pauses: Vec<Pause>,
    pub(super) gaps: Vec<String>,
    pub(super) settings_left: Vec<String>,
}

impl ActionReport {
    /// The most notes that it keeps of each effect.
    pub const SAMPLE_MAX: usize = Tally::SAMPLE_MAX;

    pub(super) fn new(verb: Verb, selection: Selection, tally: Tally) -> Self {
        Self {
            verb,
            is_plan: false,
            selection,
            matched: tally.matched(),
            tally,
            jobs: Vec::new(),
            previewed: Previewed::default(),
            pruned_failed: None,
            retained_since: None,
            pauses: Vec::new(),
            escaped_pauses: Vec::new(),
            gaps: Vec::new(),
            settings_left: Vec::new(),
        }
    }

    /// The selection with its cutoff, so that it leaves out jobs that fail or are enqueued later. An older job can still begin
    /// to match, so use [`Client::confirm`](crate::Client::confirm) to run a plan.
    #[must_use]
    pub const fn selection(&self) -> &Selection {
        &self.selection
    }

    /// That cutoff. `None` for a selection of ids, and for an erasure whose selection has none.
    #[must_use]
    pub fn cutoff(&self) -> Option<Instant> {
        self.selection.period()[1]
    }

    /// The number of selected jobs: those that are changed, plus those that are skipped.
    #[must_use]
    pub const fn matched(&self) -> u64 {
        self.matched
    }

    /// The number of selected jobs that are changed. Related jobs count as [`Effect::Revived`] or [`Effect::AlsoCancelled`].
    #[must_use]
    pub fn changed(&self) -> u64 {
        self.count(Effect::Changed)
    }

    /// The number of jobs with this effect.
    #[must_use]
    pub fn count(&self, effect: Effect) -> u64 {
        self.tally.count(effect)
    }

    /// The first jobs with this effect.
    #[must_use]
    pub fn sample(&self, effect: Effect) -> &[Note] {
        self.tally.sample(effect)
    }

    /// The effects that occur.
    pub fn effects(&self) -> impl Iterator<Item = Effect> {
        self.tally.effects()
    }

    /// The changed and revived jobs by kind, queue and state.
    pub fn counts(&self) -> impl Iterator<Item = JobCount> {
        self.tally.counts()
    }

    /// For a plan, the first of those jobs, with their due times and the beginning of their args. Empty for a result.
    #[must_use]
    pub fn jobs(&self) -> &[FoundJob] {
        &self.jobs
    }

    /// For a retry in one queue, how many of that queue's failed jobs have ever been pruned, whatever the other conditions.
    /// They can no longer be retried.
    #[must_use]
    pub fn pruned_failed_count(&self) -> Option<u64> {
        self.pruned_failed.and_then(|count| count.try_into().ok())
    }

    /// For a rerun, how far back successes are retained: no job that was enqueued since then has been pruned. An older success
    /// can be rerun if it is still stored.
    #[must_use]
    pub const fn retained_since(&self) -> Option<Instant> {
        self.retained_since
    }

    /// The pauses of queues that keep selected jobs from starting after a retry, a rerun, a move or a new run time.
    #[must_use]
    pub fn pauses(&self) -> &[Pause] {
        &self.pauses
    }

    /// The pauses of the queues out of which a move takes jobs, unless the new queue is paused too. Those jobs can then start.
    #[must_use]
    pub fn escaped_pauses(&self) -> &[Pause] {
        &self.escaped_pauses
    }

    /// A sentence for each check that failed, for example because the role lacks a privilege. The effects that it would have
    /// found are missing from the report.
    #[must_use]
    pub fn gaps(&self) -> &[String] {
        &self.gaps
    }

    /// For an erasure, a sentence for each ordering key that an erased job has halted. If one argument selected the jobs, also for
    /// each schedule, group setting and halted key with that argument's value.
    #[must_use]
    pub fn settings_left(&self) -> &[String] {
        &self.settings_left
    }

    /// For an erasure, how many of its jobs were pruned. They are in none of the [counts](Self::counts).
    #[must_use]
    pub fn pruned_jobs(&self) -> u64 {
        let stored: u64 = self.counts().map(|count| count.jobs).sum();
        if matches!(self.verb, Verb::Erase { .. }) {
            self.changed().saturating_sub(stored)
        } else {
            0
        }
    }

    /// For an erasure, whether data may be left: a job was skipped, a job that can still run needs an outcome, a failure hook has a copy of an
    /// error, a child is detached, a pruned job may match, a setting is left, or a check has failed. The report names those jobs.
    #[must_use]
    pub fn leaves_data(&self) -> bool {
        let left = [
            Effect::Raced,
            Effect::StillNeeded,
            Effect::HookHasRun,
            Effect::Detached,
            Effect::Undecided,
        ];
        !self.gaps.is_empty()
            || !self.settings_left.is_empty()
            || self.effects().any(|effect| left.contains(&effect))
    }

    /// A label for the jobs with this effect, such as `Would be retried`.
    #[must_use]
    pub fn label(&self, effect: Effect) -> String {
        let what = self.phrase(effect);
        if self.is_plan { format!("Would be {what}") } else { capitalized(what) }
    }

    fn phrase(&self, effect: Effect) -> &'static str {
        match effect {
            Effect::Changed if self.verb == Verb::Reschedule(None) => {
                VerbWording::RUN_NOW.participle
            }
            Effect::Changed => VerbWording::of(&self.verb).participle,
            Effect::KeyHeld if matches!(self.verb, Verb::Rerun(_)) => {
                "skipped, because the unique key is held (wait for its holder; a key that is held for a period or forever can be released with `awa cancel --kind KIND --key KEY --free-key`)"
            }
            Effect::RunsUnawaited if matches!(self.verb, Verb::Reschedule(_)) => {
                "rescheduled although the workflow has continued and may have compensated"
            }
            Effect::NeedsLostJob if self.verb == Verb::Discard => {
                "left depending on a job that can no longer be retried"
            }
            Effect::HookHasRun if matches!(self.verb, Verb::Erase { .. }) => {
                "erased, but the failure hook is a separate job with a copy of the error (erase it too, unless it matched)"
            }
            Effect::HookDropped => "erased without running the failure hook",
            Effect::StillNeeded => {
                "erased except for the result or a copy of the error (erase it by id once the job that needs it has completed or is erased)"
            }
            Effect::Detached => "left as detached children of erased jobs",
            Effect::Undecided => {
                "left as pruned jobs that may match, because too little of their args is known (inspect each, and erase it by its id if it does)"
            }
            Effect::KeptCancelled => "left stopped, because the cancellation was deliberate",
            Effect::HookHasRun => {
                "left stopped, because the failure hook has run and may have compensated"
            }
            Effect::EndedBeforeUpgrade => {
                "left stopped, because Awa did not record deliberate cancellations and failure hooks before the upgrade"
            }
            other => Self::common_phrase(other),
        }
    }

    /// The wording of an effect that is not particular to one verb.
    const fn common_phrase(effect: Effect) -> &'static str {
        match effect {
            Effect::KeyHeld => {
                "skipped, because another job holds the unique key or takes it in this retry (repeat the retry after that job finishes)"
            }
            Effect::ArgsMissing => "skipped, because the args are missing",
            Effect::WrongState => "skipped, because the action does not apply",
            Effect::NotFound => "skipped as not found",
            Effect::Raced => "skipped, because another session changed the job first",
            Effect::MayRun => "skipped as claimed or locked, and may still run",
            Effect::LeftBehind => "left behind to keep an ordering key together",
            Effect::GivenUp => {
                "skipped, because the workflow has continued and may have compensated"
            }
            Effect::RunsUnawaited => {
                "retried although the workflow has continued and may have compensated"
            }
            Effect::NeedsLostJob => "retried, although a job that it needs was discarded or pruned",
            Effect::SeesCancellation => {
                "affected, because it spawned or waits for a cancelled job (it may fail and stop its dependants)"
            }
            Effect::GroupPaused => "held back by a group's pause",
            Effect::Revived => {
                "retried downstream, as dependants, children, batch members or waiting workflows"
            }
            Effect::Stranded => {
                "left stranded (dependants that stay cancelled, or workflows that stay failed)"
            }
            Effect::CancelledAgain => {
                "retried only to be cancelled again, because a parent has not succeeded"
            }
            Effect::FailsAgain => {
                "retried, but will fail again unless the job that it waits for is retried too"
            }
            Effect::Replays => {
                "retried with a stored failure, which is replayed instead of its step"
            }
            Effect::Stopped => "stopped while running",
            Effect::Forced => "cancelled by force",
            Effect::AlsoCancelled => "cancelled too, as dependants or children",
            Effect::LeftRunning => {
                "left running, because a cancellation does not pass through a completed or failed parent"
            }
            Effect::LosesOrder => "moved, and may lose its place in its ordering key",
            Effect::Starts => {
                "free to start (a batch's follow-up, or the next job of an ordering key)"
            }
            Effect::RunsEarly => "due earlier than scheduled",
            Effect::RunsHook => {
                "followed by its failure hook, which runs as a new job with another id"
            }
            Effect::Forgets => "forgotten and run again, even if the job has compensated",
            Effect::Abandons => "abandoned by a forgotten step, but not cancelled",
            Effect::BatchCancelled => "cancelled as a whole",
            Effect::AlreadyRerun => "skipped as already rerun by the same plan or token",
            Effect::Superseded => {
                "skipped, because another selected job does the same work, or is newer and has the same unique key"
            }
            Effect::RepeatsEffects => "rerun from the first step, repeating every effect",
            Effect::LosesParents => "rerun without the results of parents or of a batch",
            Effect::Spared => {
                "allowed to continue, because the retry withdraws its pending cancellation"
            }
            Effect::CancelPending => {
                "left with a pending cancellation, which a worker will execute"
            }
            Effect::RetryWithdrawn => {
                "kept from running, because the cancellation withdraws its pending retry"
            }
            other => other.as_str(),
        }
    }

    /// The label with the number of jobs and the sample.
    #[must_use]
    pub fn line(&self, effect: Effect) -> String {
        let (count, notes) = (self.count(effect), self.sample(effect));
        let is_step = matches!(effect, Effect::Replays | Effect::Forgets);
        let one = |Note { job, detail, .. }: &Note| match detail {
            Some(step) if is_step => format!("{job}: {step:?}"),
            Some(detail) => format!("{job}: {detail}"),
            None => job.to_string(),
        };
        let more = if count > notes.len() as u64 { ", ..." } else { "" };
        let sample = if notes.is_empty() {
            String::new()
        } else {
            format!(" ({}{more})", Vec::from_iter(notes.iter().map(one)).join(", "))
        };
        let number = match (effect, count) {
            (Effect::BatchCancelled, 1) => "1 batch".into(),
            (Effect::BatchCancelled, _) => format!("{count} batches"),
            _ => counted(count, if is_step { "step" } else { "job" }).to_string(),
        };
        format!("{}: {number}{sample}.", self.label(effect))
    }
}

impl fmt::Display for ActionReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Matched {}.", counted(self.matched, "job"))?;
        self.effects().try_for_each(|effect| write!(f, "\n{}", self.line(effect)))?;
        if let Some(pruned @ 1..) = self.pruned_failed_count() {
            write!(
                f,
                "\nPruned from this queue, and no longer retryable: {}.",
                counted(pruned, "failed job")
            )?;
        }
        if let Some(since) = self.retained_since.filter(|_| self.is_plan) {
            write!(f, "\nSuccesses enqueued before {} UTC may have been pruned.", since.utc())?;
        }
        self.settings_left.iter().chain(&self.gaps).try_for_each(|line| write!(f, "\n{line}"))?;
        self.pauses.iter().try_for_each(|pause| match &pause.queue {
            Some(queue) => write!(f, "\nQueue {:?} is paused.", queue.as_str()),
            None => f.write_str("\nAll queues are paused."),
        })
    }
}
