//! Properties of steps that a driver asks for.

use alloc::string::String;

use super::Step;
use crate::job::{Exit, NewJob};

/// The properties that a row of the step table can list.
#[derive(Clone, Copy)]
pub(super) struct Properties {
    pub(super) any_snapshot: bool,
    pub(super) locks_tables: bool,
    pub(super) long_work: bool,
    pub(super) waits: bool,
    pub(super) self_contained: bool,
    pub(super) reads: bool,
    pub(super) rejects_read_only: bool,
    /// It takes fences in one of Awa's own transactions, and stores nothing.
    pub(super) takes_fence: bool,
    /// It stores nothing unless its transaction has taken fences.
    pub(super) checks_fence: bool,
    /// Outside a transaction it stores nothing, or only what is safe to repeat.
    pub(super) needs_no_begin: bool,
    pub(super) own_plans: bool,
}

pub(super) const PLAIN: Properties = Properties {
    any_snapshot: false,
    locks_tables: false,
    long_work: false,
    waits: false,
    self_contained: false,
    reads: false,
    rejects_read_only: false,
    takes_fence: false,
    checks_fence: false,
    needs_no_begin: false,
    own_plans: false,
};

impl Step {
    /// Whether the step is known to change nothing, so that its outcome is never unknown. Any other
    /// step counts as a write.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        self.properties().reads || matches!(self, Self::ReadHistory { creates: false })
    }

    /// Whether the step is known to fail on a read-only server, even if it has nothing to write. Frequent steps are marked, to
    /// spare them a separate check.
    #[doc(hidden)]
    #[must_use]
    pub const fn rejects_read_only(&self) -> bool {
        self.properties().rejects_read_only
    }

    /// Whether the step may be sent before BEGIN is confirmed.
    ///
    /// If a cancellation hits BEGIN, PostgreSQL still runs the statements behind it, each in a transaction of its own.
    /// Frequent steps tolerate that, which saves them a round trip.
    #[doc(hidden)]
    #[must_use]
    pub const fn tolerates_failed_begin(&self) -> bool {
        let Properties { takes_fence, checks_fence, needs_no_begin, .. } = self.properties();
        self.is_read() || takes_fence || checks_fence || needs_no_begin
    }

    /// Whether one of `steps` checks for fences before any has taken them.
    #[doc(hidden)]
    #[must_use]
    pub fn lack_a_fence(steps: &[Self]) -> bool {
        let all = steps.iter().map(Self::properties);
        all.take_while(|step| !step.takes_fence).any(|step| step.checks_fence)
    }

    /// Whether a transaction that begins with this step needs no planner settings from BEGIN: the step makes them, or the
    /// transaction caches no plan that reads jobs.
    #[doc(hidden)]
    #[must_use]
    pub const fn chooses_own_plans(&self) -> bool {
        self.properties().own_plans
    }

    /// Whether the step is correct in a transaction whose snapshot is older than the step (law 16).
    ///
    /// Appending is: a row may go to a segment that was sealed or pruned meanwhile, because claims
    /// find it there and gates ignore generation, and a position is drawn when it is asked for,
    /// whatever the snapshot. Lanes, once made, stay. All other steps read tables that a TRUNCATE
    /// may have emptied for every snapshot, or decide by what was true before they took their lock.
    #[must_use]
    pub const fn fits_any_snapshot(&self) -> bool {
        self.properties().any_snapshot
    }

    /// Whether the step checks the isolation level and sets its search path itself, so that it needs no other statement in a
    /// caller's transaction.
    #[must_use]
    pub const fn is_self_contained(&self) -> bool {
        self.properties().self_contained
    }

    /// Whether the step locks tables that others use, so that a refusal is normal while they use
    /// them for long.
    #[must_use]
    pub const fn locks_tables(&self) -> bool {
        self.properties().locks_tables
    }

    /// Whether the step may wait for a lock that others hold.
    #[must_use]
    pub const fn waits(&self) -> bool {
        self.properties().waits
    }

    /// Whether the rest of the transaction may take as long as a slot's contents need: minutes, and
    /// not the moment that everything else takes.
    #[must_use]
    pub const fn begins_long_work(&self) -> bool {
        self.properties().long_work
    }

    /// About how many bytes of callers' own data the step sends: args, payloads and errors. All
    /// else is small.
    #[must_use]
    pub fn upload_bytes(&self) -> usize {
        let job = |job: &NewJob| job.args.len() + job.payload.as_ref().map_or(0, |p| p.len());
        let error = |exit: &Exit| exit.ending.error().map_or(0, str::len);
        if let Self::EnqueueReady { jobs } | Self::CopyReady { jobs, .. } = self {
            return jobs.iter().map(job).sum();
        }
        if let Self::EnqueueDeferred { jobs } = self {
            return jobs.iter().map(|(deferred, _)| job(deferred)).sum();
        }
        if let Self::EnqueueScheduled { jobs } = self {
            return jobs.iter().map(|(scheduled, _)| job(scheduled)).sum();
        }
        if let Self::LeaveProgress { of } = self {
            return of.iter().map(|(_, progress)| progress.as_ref().map_or(0, String::len)).sum();
        }
        if let Self::LeaveLogs { of } | Self::LeaveDetails { of } = self {
            return of.iter().map(|(_, text)| text.len()).sum();
        }
        if let Self::SaveClaimedProgress { of, .. } = self {
            return of.iter().map(|(_, progress)| progress.as_ref().map_or(0, String::len)).sum();
        }
        if let Self::EnqueueKeyed { jobs, .. } | Self::EnqueueUnique { jobs, .. } = self {
            return jobs.iter().map(|keyed| job(&keyed.job)).sum();
        }
        if let Self::TrackJobs { tracking } = self {
            let hook = |hook: &(NewJob, bool)| job(&hook.0);
            return tracking
                .jobs
                .iter()
                .map(|t| job(&t.job) + t.hook.as_ref().map_or(0, hook))
                .sum();
        }
        if let Self::SettleJobs { settlements } = self {
            return settlements.iter().map(|s| s.value.as_ref().map_or(0, String::len)).sum();
        }
        if let Self::CompleteWithResult { value, .. } = self {
            return value.as_ref().map_or(0, String::len);
        }
        if let Self::WriteSteps { steps } = self {
            return steps.iter().map(|(_, step)| step.value.as_ref().map_or(0, String::len)).sum();
        }
        if let Self::CloseAttempts { exits } = self {
            return exits.iter().map(error).sum();
        }
        if let Self::RetryTerminal { args: Some(args), .. }
        | Self::RetryMixed { args: Some(args), .. } = self
        {
            return args.len();
        }
        0
    }
}
