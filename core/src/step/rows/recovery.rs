//! Steps that keep jobs safe across crashes, failovers, backups and poolers.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Jobs that kill their worker ---
    /// Store the worker's start marker, replacing any other: it runs this suspect. Answers whether the worker is known; otherwise
    /// nothing is stored. Waits for the disk.
    MarkStarted { worker: WorkerId, receipt: Receipt } -> Tried [waits]: "mark job {} as started by {worker}", receipt.job;
    /// Remove the worker's start marker if it still names this attempt.
    ClearStarted { worker: WorkerId, receipt: Receipt } -> Marked [waits]: "clear the start marker of job {} on {worker}", receipt.job;
    /// Read the earlier deaths of these attempts' jobs, and their workers' start markers. Omits claims without a worker.
    ReadDeaths { receipts: Vec<Receipt> } -> DeathsRead: "read the worker deaths of {} attempts", receipts.len();
    /// Store deaths in the payloads of the jobs that this transaction has deferred by closing these attempts.
    RecordDeaths { of: Vec<(Receipt, Deaths)> } -> Marked: "record the worker deaths of {} jobs", of.len();

    // --- Receipts that may predate a failover ---
    /// Take fences as `Fence` does. Later steps of the transaction treat receipts of these claims, each
    /// named once, as stale unless the stored claim has the same time.
    FenceClaims { batches: Vec<BatchId>, claims: Vec<ClaimId> } -> Locked [waits]:
        "fence {} and expect the times of {} claims", Listed(batches), claims.len();
    /// The same as `FenceAttempt`, and the claim must have the attempt's time.
    FenceClaimedAttempt { attempt: AttemptId, worker: Option<WorkerId> } -> Tried [waits]:
        "lock {} and share the fence of {}", attempt.receipt.id(), attempt.claim();
    /// The same as `SaveProgress`, but store values only for claims that exist, and delete only the worker's own.
    SaveClaimedProgress { worker: WorkerId, of: Vec<(AttemptId, Option<String>)> } -> Tried [waits]:
        "store the progress of {} attempts of {worker} whose claims exist", of.len();
    /// Find the claims that do not exist: a failover lost them, or they were pruned.
    FindLostClaims { claims: Vec<ClaimId> } -> ClaimsFound [reads]: "find which of {} claims are lost", claims.len();
    /// Find all open attempts of a worker, and take no fence. Reads all claims.
    FindOpenAttempts { worker: WorkerId } -> AttemptsFound [reads]: "find the open attempts of {worker}";
    /// Find the requests to cancel a worker's attempts.
    FindWorkerCancels { worker: WorkerId } -> WorkerCancelsFound [reads]: "find the requests to cancel attempts of {worker}";

    // --- Stored retention ---
    /// Read the stored retention.
    ReadRetention -> RetentionRead [reads]: "read the stored retention";
    /// Exclude other changes to the stored retention for the rest of the transaction.
    LockRetention { timeout_ms: u32 } -> Locked [locks_tables]:
        "lock the stored retention, waiting {timeout_ms} ms at most";
    /// Store the retention of failed jobs or of dead letters, under `LockRetention`. `None` removes it, unless the step `only_raises`.
    StoreRetention { dead_letters: bool, span: Option<Span>, only_raises: bool } -> Marked:
        "{} the retention of {}{}", if *only_raises { "raise" } else { "reset" },
        if *dead_letters { "dead letters" } else { "failed jobs" }, If(" to ", span.as_ref());

    // --- Unique keys, continued ---
    /// Take the token and the distinct keys of these jobs as `TakeKeys` does, and enqueue the jobs whose keys are free. The
    /// token's `told` names jobs by their index in `jobs`. With `shares`, held keys that coalesce jobs are share-locked for the
    /// rest of the transaction, so that `AwaitProducers` waits for it.
    EnqueueUnique { jobs: Vec<KeyedNewJob>, token: Option<KeptToken>, wait_ms: u32, shares: bool }
        -> UniqueEnqueued [waits, self_contained]:
        "enqueue {} jobs with unique keys{}, unless they exist", jobs.len(),
        if token.is_some() { " and a token" } else { "" };
    /// Wait until no other transaction has locked the key, and lock it; do nothing if a newer job has the key.
    AwaitProducers { key: JobKey, job: JobId, wait_ms: u32 } -> Locked [waits]:
        "wait {wait_ms} ms at most for the producers of job {job}";

    // --- Scheduled jobs ---
    /// Store jobs as `EnqueueDeferred` does, with run times on the database's clock. If any job is already due, store none.
    EnqueueScheduled { jobs: Vec<(NewJob, DueTime)> } -> Enqueued [any_snapshot]:
        "schedule {} jobs, unless one is due", jobs.len();

    // --- Yielding to backups ---
    /// Make the next `FindReaders` see sessions that began during this transaction.
    RefreshActivity -> Marked: "refresh the list of sessions";
    /// Find the holds, dumps and standbys that a truncation could harm.
    FindReaders -> ReadersFound: "find holds, dumps and standbys";
    /// Read the stored state of yielding, and what its bounds are compared with.
    ReadYields -> YieldsRead: "read the state of yielding";
    /// Replace the stored state of yielding.
    StoreYields { state: YieldState } -> Marked [waits]: "store the state of yielding";
    /// Count a truncation, so that a dump with an older snapshot can be recognised. The last step before COMMIT.
    CountTruncation -> Marked: "count a truncation";

    // --- Windows behind a pooler ---
    /// Read the identity of the server's history. If the step `creates`, it stores a new marker where a crash or a failover
    /// has removed it; otherwise it writes nothing.
    ReadHistory { creates: bool } -> HistoryRead:
        "{} the identity of the server's history", if *creates { "read or create" } else { "read" };

    // --- Overviews ---
    /// Read what `ReadCounts` does for each of these queues, from one snapshot. Omits queues that were never declared.
    ReadManyCounts { queues: Vec<QueueName> } -> ManyCounted [reads]: "count {} queues", queues.len();

    // --- Leadership ---
    /// Limit the transaction's lock waits to a second, and let its commit return before it is durable.
    PrepareLease -> Executed [reads]: "prepare to ask for the lease of leadership";
    /// Take or renew the lease of leadership, unless another process holds it. A zero `lease` gives it up.
    TakeLease { holder: i64, lease: Span } -> LeaseTaken [waits]: "ask for the lease of leadership for {lease}";
    /// Read whether `holder` has the lease of leadership. Locks nothing.
    CheckLease { holder: i64 } -> LeaseChecked [reads]: "ask whether this process leads";

    // --- Copies of a database ---
    /// Read whether the installation belongs to the database that it is in.
    ReadHome -> HomeRead [reads]: "ask whether the database is a copy";
    /// Record that the installation belongs to this database. Must not run inside a savepoint.
    AcceptCopy -> Executed: "accept a copy";
    /// Approve copies that are first used within a day, unless this database is an unaccepted copy.
    ExpectCopies -> CopiesExpected: "accept copies in advance";

    // --- Sequences that went back (H73) ---
    /// Lift the role's time limits for the rest of the transaction, and limit its lock waits to 5 s.
    PrepareRepair -> Executed [long_work, reads]: "prepare to read whole slots";
    /// Find the sequences that are behind their rows. Locks nothing.
    FindBehind -> BehindFound [reads]: "compare sequences with their rows";
    /// Make the sequence that names the open segment agree with the queue ring's cursor. Under `LockRing`.
    RestoreOpenSegment -> Executed: "restore the sequence of the open segment";
    /// Advance the sequences that are behind their rows, which no rollback undoes. Under `LockRing`.
    AdvanceSequences -> BehindFound: "move sequences forwards";
    /// Assign this transaction an id: transactions with later ids see the sequences as they are now.
    DrawWitness -> WitnessDrawn: "allocate a transaction id";
    /// Read whether all transactions older than the witness have ended. Not in the witness's own transaction.
    CheckWitness { witness: Witness } -> WitnessChecked [reads]: "ask for open transactions";
    /// Count, by lane, the unclaimed jobs of the slot whose positions count as spent.
    FindPassedOver { slot: Slot } -> PassedOverFound [reads]: "look for jobs in {slot} that were passed over";
    /// Read whether the slot's row at `position` is unclaimed although another slot's evidence covers it.
    CheckPassedOver { slot: Slot, position: LaneSeq } -> PassedOverChecked [reads]:
        "ask whether {position} in {slot} was passed over";
    /// Requeue the jobs that `FindPassedOver` counts, or none if they can't be identified. Under `LockRing` and `LockLane`.
    RequeuePassedOver { slot: Slot, lane: LaneId } -> JobsRequeued: "requeue passed-over jobs of {lane} in {slot}";
} } }
pub(in crate::step) use rows;
