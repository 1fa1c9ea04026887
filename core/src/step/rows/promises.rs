//! Steps for promises (docs/internals/promises.md).

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Writing promises ---
    /// Enqueue jobs with their registrations, hooks and needs, and activate the installation. Locks the registrations of
    /// parents against the sweep, and an existing batch against being settled. Stores nothing if it reports an error.
    TrackJobs { tracking: Box<Tracking> } -> JobsTracked [any_snapshot, waits]: "track {} jobs", tracking.jobs.len();
    /// Settle a signal unless it is settled, and append a wake-up. Waits for another sender or a timeout.
    SendSignal { token: Handle, value: String } -> SignalSent [any_snapshot, waits]: "signal job {}", token.id();
    /// Take the locks of `FenceAttempt` in one of the worker's own transactions.
    HoldAttempt { receipt: Receipt } -> Locked [waits]: "lock {} and share its claim's fence", receipt.id();
    /// Store a promise of an open attempt unless it exists, and begin or settle its wait. Under the attempt's lock. Activates
    /// the installation. Waits only a moment for an uncommitted signal.
    WritePromise { attempt: AttemptId, entry: Entry } -> PromiseWritten [waits]:
        "write the {} {:?} of job {}", entry.kind, entry.name, attempt.receipt.job;
    /// Store the outcomes of distinct jobs or batches, enqueue the hooks that are due, and append a wake-up. A success is
    /// final; another outcome yields to a higher run lease.
    SettleJobs { settlements: Vec<Settlement> } -> Executed [waits]: "settle {} jobs", settlements.len();
    /// Cancel a batch unless it has finished, and append a request to cancel each member that has not succeeded.
    CancelBatch { batch: Handle, grace: Span } -> BatchCancelled [waits]: "cancel batch {} with a grace of {grace}", batch.id();

    // --- Wake-ups ---
    /// Store or replace the watches of distinct jobs or batches. They need an `AppendWakeUp` in the same transaction.
    StoreWatches { watches: Vec<Watch> } -> Executed [waits]: "store {} watches", watches.len();
    /// Append a wake-up for the watches on these jobs' promises.
    AppendWakeUp { jobs: Vec<JobId> } -> Executed: "append a wake-up for {} jobs", jobs.len();
    /// Delete up to `limit` wake-ups that no other session has taken, and return their jobs.
    TakeWakeUps { limit: i64 } -> JobsFound: "take up to {limit} wake-ups";
    /// Find up to `limit` watches on these jobs' settled promises, and try to lock them. For a batch, also try to lock its
    /// registration against new members.
    LockWatches { on: Vec<JobId>, limit: i64 } -> WatchesLocked: "lock up to {limit} due watches on {} jobs", on.len();
    /// Find an unsettled need of each job or batch: the first after the given one, or else the first of all.
    FindOpenNeeds { after: Vec<(JobId, JobId)> } -> NeedsFound [reads]: "find the open needs of {} jobs", after.len();
    /// Promote the deferred jobs that still have these run leases.
    ResumeJobs { jobs: Vec<(JobId, RunLease)> } -> Moved [waits]: "resume {} jobs", jobs.len();
    /// Delete these jobs' watches, except where the job is still deferred with the watch's run lease. Returns the jobs
    /// that those are watching.
    DropWatches { jobs: Vec<JobId> } -> JobsFound: "drop the watches of {} jobs", jobs.len();

    // --- Reading promises ---
    /// Read the promises that these handles or tokens name.
    ReadHandles { handles: Vec<Handle> } -> PromisesRead [reads]: "read the outcomes of {} jobs", handles.len();
    /// Read the registrations of up to `limit` members of a batch, after the given id.
    ReadMembers { batch: Handle, after: JobId, limit: i64 } -> PromisesRead [reads]:
        "read up to {limit} members of batch {} after job {after}", batch.id();
    /// Count a batch's members by outcome.
    CountMembers { batch: Handle } -> MembersCounted [reads]: "count the members of batch {}", batch.id();
    /// Read a job's promises, or the one with this name.
    ReadJournal { job: JobId, name: Option<String> } -> PromisesRead [reads]: "read the promises of job {job}";
    /// Read up to `limit` registrations that gate a job or batch, without their values.
    ReadParents { job: JobId, limit: i64 } -> PromisesRead [reads]: "read up to {limit} parents of job {job}";
    /// Read up to `limit` registrations that a job or batch gates, without their values. A member's batch is the first.
    ReadDependants { job: JobId, limit: i64 } -> PromisesRead [reads]: "read up to {limit} dependants of job {job}";
    /// Read the promise that a suspended job watches.
    ReadAwaited { job: JobId } -> PromisesRead [reads]: "read what job {job} waits for";

    // --- The sweep ---
    /// Lock up to `limit` registrations that are due for review, skipping locked ones, and then locate their jobs.
    LockDuePromises { limit: i64 } -> DuePromisesLocked: "lock up to {limit} promises that are due for review";
    /// Delete the promises, needs, watches and hooks of these jobs, except registrations that others need. Under `LockDuePromises`.
    ExpirePromises { jobs: Vec<JobId> } -> Executed [waits]: "expire the promises of {} jobs", jobs.len();
    /// Set when registrations are next reviewed. Under `LockDuePromises`.
    PostponeReviews { until: Vec<(JobId, Instant)> } -> Executed: "postpone the reviews of {} promises", until.len();
} } }
pub(in crate::step) use rows;
