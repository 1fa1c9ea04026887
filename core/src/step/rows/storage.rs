//! Steps for rings, counters, enqueues and claims.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Rings ---
    /// Lock the ring's cursor for the rest of the transaction: rotation and prune exclude one
    /// another through it (`R032-13`). Waits.
    LockRing { ring: Ring } -> Locked [long_work, waits]: "lock the {ring} ring";
    /// Read the ring and the clock.
    ObserveRing { ring: Ring } -> RingObserved [reads]: "observe the {ring} ring";
    /// Lock the slot's row for the rest of the transaction (`R032-14`). Waits.
    LockSlot { ring: Ring, slot: Slot } -> Locked [waits]: "lock {slot} of the {ring} ring";
    /// Keep writers out of the queue slot's ready rows, retryable history and hidden completions;
    /// readers and claims go on.
    ExcludeWriters { slot: Slot, timeout_ms: u32 } -> Locked [locks_tables]:
        "keep writers out of {slot}, waiting {timeout_ms} ms at most";
    /// Keep everyone out of all children of the slot, in lock order.
    Exclude { ring: Ring, slot: Slot, timeout_ms: u32 } -> Locked [locks_tables]:
        "keep everyone out of {slot} of the {ring} ring, waiting {timeout_ms} ms at most";
    /// Ask whether a gate is held.
    Probe { gate: Gate } -> Probed [reads]: "probe for {gate}";
    /// Count the claims in the claim ring's slot. Until a prune, claims and closures only grow:
    /// while the number is the same, a slot that was proved to hold nothing open still holds
    /// nothing open.
    CountClaims { slot: Slot } -> ClaimsCounted [reads]: "count the claims in {slot}";
    /// Count the unclaimed jobs in the queue slot, and find the oldest.
    MeasureWaiting { slot: Slot } -> WaitingMeasured [reads]: "measure the waiting jobs of {slot}";
    /// Count what prune would do to the queue slot's terminal rows: the first of the two readings
    /// that must agree before COMMIT; and compare the slot's counters with them.
    SurveyTerminal { slot: Slot, cutoff: Option<Cutoff> } -> Surveyed [reads]:
        "survey the terminal rows of {slot}, {}", Floored(*cutoff);
    /// Insert a wide copy of every failure inside the floor into the segment `to`, under its own
    /// position, and append its delta there (`R032-03` to `R032-05`). Those of queues that keep dead letters go to the open
    /// slot of these.
    CarryForward { from: Slot, to: Segment, cutoff: Cutoff } -> Carried:
        "carry failures of {from} to {to}, {cutoff}";
    /// Move completed jobs of queues that keep them to the open slot of dead letters, with their bodies and deltas. Under
    /// `ExcludeWriters`. About `limit` jobs: the rows that have them are moved whole.
    MoveCompleted { from: Slot, limit: i64 } -> Carried: "move {limit} completed jobs of {from} to the dead letters";
    /// Append the unclaimed jobs of the slot to the segment `to`, each under its own position; none
    /// of them, if claims would pass one over (H73). Only between `Exclude` and `Truncate`:
    /// otherwise a job could be claimed twice.
    CarryWaiting { from: Slot, to: Segment } -> WaitingCarried:
        "carry waiting jobs of {from} to {to}";
    /// Add the rows that are truncated and not carried to the permanent counts, by scanning the
    /// rows themselves (`R032-06`).
    FoldRollup { slot: Slot, cutoff: Option<Cutoff> } -> Folded:
        "fold the terminal rows of {slot} into the rollups, {}", Floored(*cutoff);
    /// Truncate every child of the slot and forget its folded counters.
    Truncate { ring: Ring, slot: Slot } -> Truncated: "truncate {slot} of the {ring} ring";
    /// Write the state `pruned`: only after `Exclude` and `Truncate` in this transaction.
    MarkPruned { ring: Ring, slot: Slot } -> Marked: "mark {slot} of the {ring} ring pruned";
    /// Seal one segment, open the next and move the cursor.
    Rotate { ring: Ring, seal: Segment, open: Segment } -> Marked:
        "rotate the {ring} ring: seal {seal}, open {open}";
    /// Measure the ring's slots for its policy; the cutoff decides which failures would be carried.
    ObserveLoads { ring: Ring, cutoff: Option<Cutoff> } -> LoadsObserved [reads]:
        "measure the slots of the {ring} ring, {}", Floored(*cutoff);

    // --- Terminal counters ---
    /// Find the slots that have pending deltas (`R026-24`); those of dead letters from
    /// [`DEAD_LETTER_DELTAS_MIN`](crate::limits::DEAD_LETTER_DELTAS_MIN) on.
    FindDeltas -> SlotsFound [reads]: "find slots with pending deltas";
    /// Keep everyone out of the slot's pending deltas.
    ExcludeDeltas { slot: Slot, timeout_ms: u32 } -> Locked [locks_tables]:
        "keep everyone out of the deltas of {slot}, waiting {timeout_ms} ms at most";
    /// Add the slot's pending deltas to its folded counters, in key order.
    FoldDeltas { slot: Slot } -> DeltasFolded: "fold the deltas of {slot}";
    /// Truncate the slot's pending deltas, once they are in the folded counters.
    TruncateDeltas { slot: Slot } -> Truncated: "truncate the deltas of {slot}";
    /// Keep writers out of retryable history and everyone out of all counters.
    ExcludeCounters { timeout_ms: u32 } -> Locked [locks_tables]:
        "keep everyone out of the counters, waiting {timeout_ms} ms at most";
    /// Recompute the folded counters from retryable history (`R026-26`): pending deltas are in them, and
    /// must be truncated in the same transaction.
    RebuildCounters -> Rebuilt: "rebuild the counters";
    /// Record whether folded counters and pending deltas can be trusted (`R026-26`).
    SetTrust { trusted: bool } -> Marked:
        "{} the counters", if *trusted { "trust" } else { "distrust" };
    /// The exact counts of a queue, in this one statement (`R026-23`).
    ReadCounts { queue: QueueName } -> Counted [reads]: "count queue {queue}";
    /// How many failures of the queue left the ring past the floor, ever (`R032-08`).
    ReadPrunedFailed { queue: QueueName } -> PrunedFailed [reads]:
        "read pruned failures of queue {queue}";

    // --- Queues and enqueue ---
    /// Create the queue's missing lanes.
    DeclareQueue { queue: QueueName, shards: i16 } -> LanesFound:
        "declare queue {queue} with {shards} shards";
    /// The queue's lanes; none if it was never declared.
    FindLanes { queue: QueueName } -> LanesFound [any_snapshot, reads]:
        "find the lanes of queue {queue}";
    /// Append jobs to their lanes in the open segment, which may be stale: transaction id first,
    /// positions second, rows third (docs/VISIBILITY.md, section 3). Ids in the order of `jobs`.
    EnqueueReady { jobs: Vec<NewJob> } -> Enqueued [any_snapshot]:
        "enqueue {} jobs", jobs.len();
    /// The open segment of the queue ring, without a lock.
    ReadCursor -> CursorRead [any_snapshot, reads]: "read the cursor";
    /// Append jobs as `EnqueueReady` does, by a bulk copy into a segment read before.
    CopyReady { to: Segment, jobs: Vec<NewJob> } -> Copied [any_snapshot]:
        "copy {} jobs to {to}", jobs.len();
    /// Store jobs until their `run_at`. Ids in the order of `jobs`.
    EnqueueDeferred { jobs: Vec<(NewJob, Instant)> } -> Enqueued [any_snapshot]:
        "defer {} jobs", jobs.len();
    /// Move up to `limit` due jobs to new positions in their lanes, skipping rows that another promotion
    /// holds. Lanes share the limit equally; within a lane, the oldest `run_at` comes first.
    PromoteDue { limit: i64 } -> Promoted: "promote up to {limit} due jobs";
    /// When the next deferred job is due, and whether requests of callers wait.
    ReadNextDue -> NextDue [reads]: "read when the next job is due";
    /// Notify sleeping workers that these lanes have jobs.
    Wake { lanes: Vec<LaneId> } -> Woken [any_snapshot]: "wake {}", Listed(lanes);
    /// Notify workers that the lanes of those transactions that have committed have jobs.
    WakeCommitted { waiting: Vec<(Xid, Vec<LaneId>)> } -> StillOpen [any_snapshot]:
        "wake workers for {} transactions that may have committed", waiting.len();

    // --- Unique keys ---
    /// Find the jobs that hold these keys, by the state of each job now: it may have moved or ended. Also
    /// those that run and have given their key free. Others' tables are not locked for longer than the step takes.
    FindHolders { keys: Vec<JobKey> } -> HoldersFound [reads]: "find the jobs that hold {} unique keys", keys.len();
    /// Find the jobs that hold these keys, and lock the others for the rest of the transaction. Waits for
    /// each other transaction that has locked one of them, and then looks again: only when that has ended is it
    /// known who holds the key (H48). Keys that turn out to be held are not locked.
    TakeKeys { keys: Vec<JobKey>, wait_ms: u32 } -> HoldersFound [waits]:
        "take {} unique keys, waiting {wait_ms} ms at most for each", keys.len();
    /// Enqueue jobs as `EnqueueReady` and `EnqueueDeferred` do, and give them their keys, which this
    /// transaction has taken, and the call its token: one step, so that no job is ever without them.
    EnqueueKeyed { jobs: Vec<KeyedNewJob>, token: Option<KeptToken> } -> KeyedEnqueued:
        "enqueue {} jobs with unique keys{}", jobs.len(),
        if token.is_some() { " and a token" } else { "" };
    /// Read the jobs that a call with this token was given and has returned, if its time is not over.
    ReadToken { token: JobKey } -> TokenRead: "read the jobs of a repeated enqueue";
    /// Let this attempt run, of a job that runs in turn with others of its key: unless it has ended, another attempt that was let run is
    /// still open, or the job is `replaced` by the newest job of the key. Locks the key, and then looks: so the
    /// answer is right until this transaction ends (H80).
    TakeTurn { key: JobKey, of: Receipt, replaced: bool, wait_ms: u32 } -> TurnTaken [waits]:
        "let {} run in the turn of its key", of.job;
    /// Let those of the keys that are held for a time be held only until their jobs have ended. Gives them, with their jobs.
    FreeKeys { keys: Vec<JobKey> } -> HoldersFound [waits]: "free {} unique keys that are held for a time", keys.len();
    /// Look at up to `limit` keys beyond `after`, and delete those whose job can never hold them again.
    /// Leaves out those that others have locked.
    ForgetKeys { after: Option<JobKey>, limit: i64 } -> KeysForgotten:
        "delete unused ones of {limit} unique keys{}", If(" after ", after.as_ref());

    // --- Claim ---
    /// Lock the lane for the rest of the transaction: claim, cancel and move exclude one another
    /// (law 10). A statement of its own, before the one that decides. Waits as `Fence` does.
    LockLane { lane: LaneId } -> Locked [waits]: "lock {lane}";
    /// Lock the lane in the same way if no other session has it or waits for it.
    TryLane { lane: LaneId } -> Tried: "lock {lane} if it is free";
    /// Read the last position drawn by anyone, 0 if none was, and the queue ring's state, as they
    /// are now and not as the snapshot has them. Before this transaction has an id. Also read whether
    /// the lane's queue is paused: the claim that follows does nothing then. And whether requests of callers wait.
    ReadPosition { lane: LaneId } -> PositionRead: "read the last position, and if {lane} is paused";
    /// Take unclaimed visible rows above the window's low bound in lane order, up to `limit` rows
    /// or `bytes_max` bytes of args and payloads, and write their evidence and receipts (`R026-05`,
    /// `R026-09`). Does nothing if this transaction has not locked the lane, or found it paused. An empty claim writes
    /// nothing. If [`Window::only`] gives a segment, the claim searches only that one, and does
    /// nothing if the ring's state has changed since. The receipts name `worker`.
    ClaimReady {
        lane: LaneId, window: Window, limit: u16, bytes_max: i64, deadline: Option<Span>, worker: Option<WorkerId>
    } -> Claimed:
        "claim up to {limit} jobs or {bytes_max} bytes of {lane} {window}{}{}",
        If(", due in ", deadline.as_ref()), If(" for ", worker.as_ref());
    /// Read the id of this transaction, if it has one.
    ReadOwnXid -> OwnXid [any_snapshot]: "read the own transaction id";
    /// Find the lanes that hold an unclaimed visible row above their window's low bound: one
    /// statement for all lanes of a worker that waits (H43). Lanes of paused queues are named, and
    /// not searched. Reads only.
    PollLanes { lanes: Vec<(LaneId, Window)> } -> Polled [reads]: "poll {} lanes", lanes.len();
    /// Fail those of the lane's next `limit` unclaimed jobs that no claim can take, because an
    /// attempt or a lease can't be counted or a text is too long (H87). Their args aren't sent to
    /// anybody. Under `LockLane`.
    FailUnclaimable { lane: LaneId, limit: u16 } -> Moved:
        "fail what can't be claimed of the next {limit} jobs of {lane}";
} } }
pub(in crate::step) use rows;
