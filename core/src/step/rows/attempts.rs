//! Steps for attempts, workers, requests, schedules and operators.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Ways out of an attempt ---
    /// Take the fences of these claims for the rest of the transaction, in ascending order
    /// (`R026-08`, law 8). Waits for a second at most; later steps of the transaction wait for
    /// less, because others need the fences meanwhile.
    Fence { batches: Vec<BatchId> } -> Locked [waits]: "fence {}", Listed(batches);
    /// Take the attempt's own lock and share its claim's fence, for the rest of a transaction that ends or changes this
    /// attempt alone: others of the claim may do the same meanwhile. Waits as `Fence` does. Answers whether the claim is
    /// there and is `worker`'s: the connection may lead to another database.
    FenceAttempt { receipt: Receipt, worker: Option<WorkerId> } -> Tried [waits]:
        "lock {} and share its claim's fence", receipt.id();
    /// Let the next ends of this transaction leave this progress in their jobs' payloads, as JSON text; without one, what
    /// `SaveProgress` has stored. Attempts that succeed leave none.
    LeaveProgress { of: Vec<(Receipt, Option<String>)> } -> Marked:
        "leave the progress of {} attempts", of.len();
    /// Limit each lock wait of the transaction's later steps to a moment.
    WaitBriefly -> Marked [reads]: "wait briefly for locks";
    /// Close attempts as successes on the compact path; those whose proof fails, that are closed or
    /// that have a materialised lease are left alone (`R026-04`, `R026-05`, `R026-27`).
    CompleteCompact { receipts: Vec<Receipt> } -> Closed:
        "complete {} attempts compactly", receipts.len();
    /// Close attempts on the general path: retryable history with its delta, or deferral; stale ones
    /// are left alone. Failures of queues that keep dead letters go to the ring of these. An attempt
    /// with a request to cancel it is not followed by another.
    CloseAttempts { exits: Vec<Exit> } -> Closed: "close {} attempts", exits.len();
    /// Close attempts that their worker stopped, and append their jobs to their lanes again in the open
    /// segment, the attempt not counted: due as before, with the same errors. Stale ones, those
    /// whose body is missing and those to be cancelled are left alone.
    HandBack { receipts: Vec<Receipt> } -> Closed: "hand back {} attempts", receipts.len();

    /// Find open attempts whose deadline has passed, up to `limit`, the longest overdue first
    /// (`R026-14`), except those of the claims in `except`. Takes the fences of their claims that
    /// are free: workers that wait for one go first.
    FindOverdue { limit: i64, except: Vec<BatchId> } -> Overdue:
        "find up to {limit} overdue attempts{}", If(" but for ", listed(except));

    // --- Worker processes ---
    /// Record a heartbeat of a worker process, enter the process if it isn't known, and find the
    /// requests to cancel its attempts. Doesn't wait for the disk.
    Beat { process: WorkerProcess } -> Beaten [waits]: "record a heartbeat of {}", process.worker;
    /// Store the progress of the worker's attempts, in case it dies, as JSON text; `None` deletes it. Answers whether the worker
    /// is known: otherwise nothing is stored, because all of it goes when the worker is removed. Doesn't wait for the disk.
    SaveProgress { worker: WorkerId, of: Vec<(Receipt, Option<String>)> } -> Tried [waits]:
        "store the progress of {} attempts of {worker}", of.len();
    /// Store the run and waiting times that the worker reports, once for each number, and delete reports that are older than an hour.
    ReportTimes { worker: WorkerId, report: i64, of: Vec<KindTimes> } -> Marked [waits]:
        "store report {report} of {worker}, with the times of {} kinds of jobs", of.len();
    /// Sum the times that workers have reported within this span, by queue and kind.
    ReadTimes { within: Span } -> TimesRead [reads]: "sum the times that were reported within {within}";
    /// Find workers whose last heartbeat is longer ago than `after`, or seems to lie ahead because
    /// the clock was set back.
    FindSilent { after: Span } -> SilentFound [reads]: "find workers that were silent for {after}";
    /// List all worker processes, with the time since the last heartbeat of each.
    ListWorkers -> WorkersListed [reads]: "list all workers";
    /// Find open attempts of a worker as `FindOverdue` does, whatever their deadline is. Reads all claims: they have no index by worker.
    FindAbandoned { worker: WorkerId, limit: i64, except: Vec<BatchId> } -> Overdue:
        "find up to {limit} open attempts of {worker}{}", If(" but for ", listed(except));
    /// Lock the worker's row if its last heartbeat is still the one at `beat_at`: the next one waits for the end of the transaction.
    LockSilent { worker: WorkerId, beat_at: Instant } -> Tried [waits]:
        "lock {worker} if it is still silent";
    /// Remove a worker process that has ended, with the progress of its attempts.
    RemoveWorker { worker: WorkerId } -> Marked [waits]: "remove {worker}";

    // --- Cancelling attempts ---
    /// Find the open attempt of a job, and the request to cancel it.
    FindAttempt { job: JobId } -> AttemptFound [reads]: "find the open attempt of job {job}";
    /// Append requests to cancel attempts, and notify their workers; those that have ended are left
    /// alone. Under `Fence`, so that each end of an attempt sees its request.
    RequestCancel { receipts: Vec<Receipt>, grace: Span } -> CancelsFound:
        "request that {} attempts are cancelled, with a grace of {grace}", receipts.len();
    /// Find requests whose attempts are to be ended by force, up to `limit`, those that are due first.
    FindDueCancels { limit: i64 } -> CancelsFound [reads]: "find up to {limit} requests to cancel that are due";
    /// Remove the requests to cancel these attempts.
    RemoveCancels { receipts: Vec<Receipt> } -> Marked: "remove {} requests to cancel", receipts.len();

    /// Find the requests to cancel these attempts.
    FindCancels { receipts: Vec<Receipt> } -> CancelsFound [reads]: "find the requests to cancel {} attempts", receipts.len();

    // --- Requests of callers ---
    /// Append requests for a worker to run after the COMMIT.
    AppendRequests { asked: Vec<(JobId, Asked)> } -> RequestsAppended [any_snapshot]:
        "request that {} jobs are cancelled or retried", asked.len();
    /// Find requests that wait beyond `after`, of each job the first, and up to `limit`, oldest first. Or, if jobs are named, all
    /// requests for these.
    FindRequests { of: Vec<JobId>, after: RequestId, limit: i64 } -> RequestsFound [reads]: "find up to {limit} requests of callers";
    /// Remove requests, and store their outcomes. Those that are gone already are not counted.
    SettleRequests { outcomes: Vec<(RequestId, RequestOutcome)> } -> RequestsSettled [waits]:
        "settle {} requests of callers", outcomes.len();
    /// Delete outcomes that are older than `after`, from the `limit` oldest.
    ForgetRequests { after: Span, limit: i64 } -> Marked: "forget requests of callers after {after}";

    // --- Schedules ---
    /// Read the clock and all schedules, by name.
    ReadSchedules -> SchedulesRead [reads]: "read all schedules";
    /// Store a schedule if it is as it was read: with this revision, or missing if that is 0. Waits for others that change it, and
    /// locks it for the rest of the transaction (H82). Answers whether it was stored.
    StoreSchedule { schedule: Schedule } -> Tried [waits]:
        "store schedule {}, next due at {}", schedule.name, schedule.next_at;
    /// Remove a schedule. Answers whether there was one.
    RemoveSchedule { name: String } -> Tried [waits]: "remove schedule {name}";

    // --- Operators ---
    /// Pause a queue, or all queues. Replaces an earlier pause of the same unless that lasts as long.
    PauseQueue { queue: Option<QueueName>, until: Option<Instant>, by: String, reason: String } -> Marked [waits]:
        "pause {}{}: {by}, {reason}", Paused(queue.as_ref()), If(" until ", until.as_ref());
    /// End the pause of a queue, or the one of all queues, and return it.
    ResumeQueue { queue: Option<QueueName> } -> PausesRead [waits]: "resume {}", Paused(queue.as_ref());
    /// Read all pauses that hold now.
    ReadPauses -> PausesRead [reads]: "read which queues are paused";
    /// List all queues with the number of workers that have sent a heartbeat within `silent_after`, and the job that waits longest.
    ListQueues { silent_after: Span } -> QueuesListed [reads]: "list all queues";
    /// Have a queue keep dead letters from now on, or not: the jobs that fail for good are written to slots of their own, with their
    /// bodies. Those that have failed stay where they are. Or have it keep its `completed` jobs as long, too.
    KeepDeadLetters { queue: QueueName, on: bool, completed: bool } -> Marked [waits]:
        "{} {} of queue {queue}", if *on { "keep" } else { "don't keep" },
        if *completed { "completed jobs" } else { "dead letters" };
    /// Find the job's location.
    LocateJob { job: JobId } -> Located [reads]: "locate job {job}";
    /// Find those of the jobs that wait in lanes, by lane and position.
    LocateReady { jobs: Vec<JobId> } -> ReadyLocated [reads]: "locate {} jobs in lanes", jobs.len();
    /// Spend unclaimed positions and write their jobs' wide `cancelled` rows (`R026-18`). Leaves out rows that were
    /// claimed meanwhile, and those beyond the first 16 MB. Under `LockLane`.
    TombstoneReady { slot: Slot, lane: LaneId, positions: Vec<LaneSeq> } -> Moved:
        "tombstone {lane}{}{} in {slot}", If(" ", positions.first()),
        If(" and others, in all ", Some(positions.len()).filter(|n| *n > 1));
    /// Take a deferred job away and write its wide `cancelled` row (`R026-18`).
    CancelDeferred { job: JobId } -> Moved: "cancel deferred job {job}";
    /// Move a deferred job to a new position in its lane, whenever it is due.
    PromoteJob { job: JobId } -> Moved: "run deferred job {job} now";
    /// Give a deferred job another time, or another lane.
    ChangeDeferred { job: JobId, run_at: Option<Instant>, to: Option<LaneId> } -> Moved:
        "change deferred job {job}{}{}", If(" to run at ", run_at.as_ref()), If(", to ", to.as_ref());
    /// Move up to `limit` unclaimed jobs of a lane, at positions from `first` to `last`, to new positions in the lane `to`.
    /// Under `LockLane` of the first lane.
    MoveReady { from: LaneId, to: LaneId, first: LaneSeq, last: LaneSeq, limit: i64 } -> Moved:
        "move up to {limit} jobs of {from} from {first} to {last} to {to}";
    /// Find matching retryable history, oldest job first; rows beyond `after` only.
    MatchTerminal { filter: TerminalFilter, after: Option<JobId>, limit: i64 } -> Matched [reads]:
        "match up to {limit} terminal rows of {filter}{}", If(" after job ", after.as_ref());
    /// Move these rows to new positions in their lanes with `attempt` 0 and append their negative
    /// deltas; rows that are gone or whose body is missing stay out (`R026-19`, `R026-22`). `args`, as JSON text, replace
    /// those of the jobs. `keyed`: only the jobs with unique keys, which `RetakeKeys` has locked and which they hold again; otherwise only the others.
    RetryTerminal { rows: Vec<TerminalRef>, args: Option<String>, keyed: bool } -> Moved:
        "retry {} terminal rows{}{}", rows.len(), if *keyed { " that have unique keys" } else { "" },
        if args.is_some() { " with other args" } else { "" };
    /// Lock the unique keys of these rows' jobs for the rest of the transaction, so that they get them again, and find the keys that
    /// others hold by now. Waits a moment for other transactions.
    RetakeKeys { rows: Vec<TerminalRef> } -> KeysRetaken [waits]: "take the unique keys of {} terminal rows again", rows.len();
    /// Delete these rows from retryable history and append their negative deltas.
    DiscardTerminal { rows: Vec<TerminalRef> } -> Moved: "discard {} terminal rows", rows.len();
    /// Hide a compact success; its receipt stays closed (`R026-17`).
    HideCompleted { slot: Slot, lane: LaneId, lane_seq: LaneSeq } -> Moved:
        "hide the success {lane} {lane_seq} in {slot}";
    /// Load a whole job. A lost body is a fault.
    LoadJob { job: JobId } -> JobLoaded [reads]: "load job {job}";
    /// Read a page of jobs; one that can't be read doesn't hide the others.
    ListJobs { filter: ListFilter } -> JobsListed [reads]: "list {filter}";
    /// Read a number above which no job has its id yet.
    ReadLastId -> LastIdRead [reads]: "read the last id of a job";
    /// Have each later step of the transaction fail once it has run for this long.
    LimitTime { limit: Span } -> Marked [reads]: "give each step {limit}";
} } }
pub(in crate::step) use rows;
