//! All steps that the engine can ask of its storage.
//!
//! The table below is the only place in this crate that lists steps. [`Step`], its texts and the
//! questions of [`ask`] follow from it. A step is also defined by a `.sql` file in `awa-sqlgen` and
//! by `World::apply`; a test compares the sets. Every step runs in its own READ COMMITTED
//! statement: it sees what had committed when it began.
#![allow(missing_docs, reason = "a step's own text says what its fields are")]

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::admin::filter::{ListFilter, TerminalFilter};
use crate::admin::request::{Asked, RequestOutcome};
use crate::attempt::identity::{AttemptId, ClaimId};
use crate::death::Deaths;
use crate::enqueue::due::DueTime;
use crate::flow::{FlowChanges, Limit, Limits, OrderKey, Placement, Rate};
use crate::ids::{BatchId, JobId, LaneId, LaneSeq, ReceiptId, RequestId, RunLease, WorkerId, Xid};
use crate::job::{Exit, NewJob, Receipt, TerminalRef};
use crate::keys::types::{JobKey, KeptToken, KeyedNewJob};
use crate::names::{QueueName, RateName};
use crate::reply::answers::Kind;
use crate::ring::yielding::YieldState;
use crate::ring::{Ring, Segment, Slot};
use crate::rules::Cutoff;
use crate::schedule::status::ScheduleStatus;
use crate::sequences::Witness;
use crate::time::{Instant, Span};
use crate::times::KindTimes;
use crate::visibility::Window;
use crate::worker::WorkerProcess;
use crate::workflow::promise::{Entry, Handle, Settlement, Tracking, Watch};

mod gate;
mod properties;
mod table;
mod text;

pub use gate::Gate;
use properties::{PLAIN, Properties};
use table::steps;
use text::{Floored, Listed, Paused, Written, listed};
pub(crate) use text::{If, Utc};

steps! {
    // --- Rings ---
    /// Lock the ring's cursor for the rest of the transaction: rotation and prune exclude one
    /// another through it (`R032-13`). Waits.
    LockRing { ring: Ring } -> Locked [long_work, waits, needs_no_begin, own_plans]: "lock the {ring} ring";
    /// Read the ring and the clock.
    ObserveRing { ring: Ring } -> RingObserved [reads]: "observe the {ring} ring";
    /// Lock the slot's row for the rest of the transaction (`R032-14`). Waits.
    LockSlot { ring: Ring, slot: Slot } -> Locked [waits, needs_no_begin]: "lock {slot} of the {ring} ring";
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
    /// Move completed jobs of queues that keep them to the open slot of dead letters, with their bodies and deltas. Under
    /// `ExcludeWriters`. About `limit` jobs: the rows that have them are moved whole.
    MoveCompleted { from: Slot, limit: i64 } -> Carried: "move {limit} completed jobs of {from} to the dead letters";
    /// Append the unclaimed jobs of the slot to the segment `to`, each under its own position; none
    /// of them, if claims would pass one over (H73). The transaction must roll back if a job of the
    /// slot is claimed before `Exclude`: that job would run twice.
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
        "exclusively lock the deltas of {slot}, waiting {timeout_ms} ms at most";
    /// Add the slot's pending deltas to its folded counters, in key order.
    FoldDeltas { slot: Slot } -> DeltasFolded: "fold the deltas of {slot}";
    /// Truncate the slot's pending deltas, once they are in the folded counters.
    TruncateDeltas { slot: Slot } -> Truncated: "truncate the deltas of {slot}";
    /// Keep writers out of retryable history and everyone out of all counters.
    ExcludeCounters { timeout_ms: u32 } -> Locked [locks_tables]:
        "exclusively lock the counters, waiting {timeout_ms} ms at most";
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
    /// positions second, rows third (docs/internals/claim-protocol.md, section 3). Ids in the order of `jobs`.
    EnqueueReady { jobs: Vec<NewJob> } -> Enqueued [any_snapshot, own_plans]:
        "enqueue {} jobs", jobs.len();
    /// The open segment of the queue ring, without a lock.
    ReadCursor -> CursorRead [any_snapshot, reads, own_plans]: "read the cursor";
    /// Append jobs as `EnqueueReady` does, by a bulk copy into a segment read before.
    CopyReady { to: Segment, jobs: Vec<NewJob> } -> Copied [any_snapshot]:
        "copy {} jobs to {to}", jobs.len();
    /// Store jobs until their `run_at`. Ids in the order of `jobs`.
    EnqueueDeferred { jobs: Vec<(NewJob, Instant)> } -> Enqueued [any_snapshot, own_plans]:
        "defer {} jobs", jobs.len();
    /// Move up to `limit` due jobs to new positions in their lanes, skipping rows that another promotion
    /// holds. Lanes share the limit equally; within a lane, the oldest `run_at` comes first.
    PromoteDue { limit: i64 } -> Promoted [rejects_read_only, needs_no_begin]: "promote up to {limit} due jobs";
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
        "take the unique key to start job {}", of.job;
    /// Let those of the keys that are held for a time be held only until their jobs have ended. Gives them, with their jobs.
    FreeKeys { keys: Vec<JobKey> } -> HoldersFound [waits]: "release {} unique keys that are held for a period", keys.len();
    /// Look at up to `limit` keys beyond `after`, and delete those whose job can never hold them again.
    /// Leaves out those that others have locked.
    ForgetKeys { after: Option<JobKey>, limit: i64 } -> KeysForgotten:
        "check {limit} unique keys for deletion{}", If(" after ", after.as_ref());

    // --- Claim ---
    /// Lock the lane for the rest of the transaction: claim, cancel and move exclude one another
    /// (law 10). A statement of its own, before the one that decides. Waits as `Fence` does.
    LockLane { lane: LaneId } -> Locked [waits, needs_no_begin, own_plans]: "lock {lane}";
    /// Lock the lane in the same way if no other session has it or waits for it.
    TryLane { lane: LaneId } -> Tried [needs_no_begin, own_plans]: "lock {lane} if it is free";
    /// Read the last position drawn by anyone, 0 if none was, and the queue ring's state, as they
    /// are now and not as the snapshot has them. Before this transaction has an id. Also read whether
    /// the lane's queue is paused: the claim that follows does nothing then. And whether requests of callers wait.
    ReadPosition { lane: LaneId } -> PositionRead [needs_no_begin]: "read the last position and whether {lane} is paused";
    /// Take unclaimed visible rows above the window's low bound in lane order, up to `limit` rows
    /// or `bytes_max` bytes of args and payloads, and write their evidence and receipts (`R026-05`,
    /// `R026-09`). Does nothing if this transaction has not locked the lane, or found it paused. An empty claim writes
    /// nothing. If [`Window::only`] gives a segment, the claim searches only that one, and does
    /// nothing if the ring's state has changed since. The receipts name `worker`.
    ClaimReady {
        lane: LaneId, window: Window, limit: u16, bytes_max: i64, deadline: Option<Span>, worker: Option<WorkerId>
    } -> Claimed [rejects_read_only, needs_no_begin]:
        "claim up to {limit} jobs or {bytes_max} bytes of {lane} {window}{}{}",
        If(", due in ", deadline.as_ref()), If(" for ", worker.as_ref());
    /// Read the id of this transaction, if it has one.
    ReadOwnXid -> OwnXid [any_snapshot, needs_no_begin]: "read this transaction's id";
    /// Find the lanes that hold an unclaimed visible row above their window's low bound: one
    /// statement for all lanes of a worker that waits (H43). Lanes of paused queues are named, and
    /// not searched. Reads only.
    PollLanes { lanes: Vec<(LaneId, Window)> } -> Polled [reads]: "poll {} lanes", lanes.len();
    /// Fail those of the lane's next `limit` unclaimed jobs that no claim can take, because an
    /// attempt or a lease can't be counted or a text is too long (H87). Their args aren't sent to
    /// anybody. Under `LockLane`.
    FailUnclaimable { lane: LaneId, limit: u16 } -> Moved:
        "fail unclaimable jobs among the next {limit} jobs of {lane}";

    // --- Ways out of an attempt ---
    /// Take the fences of these claims for the rest of the transaction, in ascending order
    /// (`R026-08`, law 8). Waits for a second at most; later steps of the transaction wait for
    /// less, because others need the fences meanwhile.
    Fence { batches: Vec<BatchId> } -> Locked [waits, takes_fence, own_plans]: "fence {}", Listed(batches);
    /// Take the attempt's own lock and share its claim's fence, for the rest of a transaction that ends or changes this
    /// attempt alone: others of the claim may do the same meanwhile. Waits as `Fence` does. Answers whether the claim is
    /// there and is `worker`'s: the connection may lead to another database.
    FenceAttempt { receipt: Receipt, worker: Option<WorkerId> } -> Tried [waits]:
        "lock {} and share its claim's fence", receipt.id();
    /// Let the next ends of this transaction leave this progress in their jobs' payloads, as JSON text; without one, what
    /// `SaveClaimedProgress` has stored. Attempts that succeed leave none.
    LeaveProgress { of: Vec<(Receipt, Option<String>)> } -> Marked [needs_no_begin]:
        "attach the progress of {} attempts", of.len();
    /// Limit each lock wait of the transaction's later steps to a moment.
    WaitBriefly -> Marked [reads, own_plans]: "set a short lock timeout";
    /// Close attempts as successes on the compact path; those whose proof fails, that are closed or
    /// that have a materialised lease are left alone (`R026-04`, `R026-05`, `R026-27`).
    CompleteCompact { receipts: Vec<Receipt> } -> Closed [rejects_read_only, checks_fence]:
        "complete {} attempts compactly", receipts.len();
    /// As `CompleteCompact` for one attempt, followed by `SettleJobs` if that has closed it.
    CompleteWithResult { receipt: Receipt, value: Option<String> } -> Closed [waits, rejects_read_only, checks_fence]:
        "complete {} compactly, and store its result", receipt.id();
    /// Close attempts on the general path: retryable history with its delta, or deferral; stale ones
    /// are left alone. Failures of queues that keep dead letters go to the ring of these. An attempt
    /// with a request to cancel it is not followed by another.
    CloseAttempts { exits: Vec<Exit> } -> Closed [rejects_read_only, checks_fence]: "close {} attempts", exits.len();
    /// Close attempts that their worker stopped, and append their jobs to their lanes again in the open
    /// segment, the attempt not counted: due as before, with the same errors. Stale ones, those
    /// whose body is missing and those to be cancelled are left alone.
    HandBack { receipts: Vec<Receipt> } -> Closed [checks_fence]: "release {} attempts", receipts.len();

    /// Find open attempts whose deadline has passed, up to `limit`, the longest overdue first
    /// (`R026-14`), except those of the claims in `except`. Takes the fences of their claims that
    /// are free: workers that wait for one go first.
    FindOverdue { limit: i64, except: Vec<BatchId> } -> Overdue [takes_fence]:
        "find up to {limit} overdue attempts{}", If(" except ", listed(except));

    // --- Worker processes ---
    /// Record a heartbeat of a worker process, enter the process if it isn't known, and find the
    /// requests to cancel its attempts. Doesn't wait for the disk.
    Beat { process: WorkerProcess } -> Beaten [waits, needs_no_begin]: "record a heartbeat of {}", process.worker;
    /// Sum the times that workers have reported within this span, by queue and kind.
    ReadTimes { within: Span } -> TimesRead [reads]: "sum the times that were reported within {within}";
    /// Find workers whose last heartbeat is longer ago than `after`, or seems to lie ahead because
    /// the clock was set back.
    FindSilent { after: Span } -> SilentFound [reads]: "find workers that were unresponsive for {after}";
    /// List all worker processes, with the time since the last heartbeat of each.
    ListWorkers -> WorkersListed [reads]: "list all workers";
    /// Find open attempts of a worker as `FindOverdue` does, whatever their deadline is. Reads all claims: they have no index by worker.
    FindAbandoned { worker: WorkerId, limit: i64, except: Vec<BatchId> } -> Overdue:
        "find up to {limit} open attempts of {worker}{}", If(" except ", listed(except));
    /// Lock the worker's row if its last heartbeat is still the one at `beat_at`: the next one waits for the end of the transaction.
    LockSilent { worker: WorkerId, beat_at: Instant } -> Tried [waits]:
        "lock {worker} if it is still unresponsive";
    /// Remove a worker process that has ended, with the progress of its attempts.
    RemoveWorker { worker: WorkerId } -> Marked [waits]: "remove {worker}";

    // --- Cancelling attempts ---
    /// Find the open attempt of a job, and the request to cancel it.
    FindAttempt { job: JobId } -> AttemptFound [reads]: "find the open attempt of job {job}";
    /// Append requests to cancel attempts, and notify their workers; those that have ended are left
    /// alone. Under `Fence`, so that each end of an attempt sees its request.
    RequestCancel { receipts: Vec<Receipt>, grace: Span } -> CancelsFound:
        "request that {} attempts are cancelled, with a grace period of {grace}", receipts.len();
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
    /// Read the clock and the schedules with their options, by name: all, or the one called `name`. With `outlines`, large ones
    /// come without their jobs' bodies.
    ReadSchedules { name: Option<String>, outlines: bool } -> SchedulesRead [reads]:
        "read {}{}", name.as_deref().unwrap_or("all schedules"), if *outlines { ", in outline" } else { "" };
    /// Store a schedule if it is as it was read: with this revision, or missing if that is 0. Waits for others that change it, and
    /// locks it for the rest of the transaction (H82). Answers whether it was stored.
    StoreSchedule { status: ScheduleStatus } -> Tried [waits]:
        "store schedule {}, which is {}", status.schedule.name, status.state();
    /// Remove a schedule. Answers whether there was one.
    RemoveSchedule { name: String } -> Tried [waits]: "remove schedule {name}";
    /// Record that a worker fires schedules. Writes nothing if that is known, or if the worker is not.
    MarkFiring { worker: WorkerId } -> Executed [waits]: "record that {worker} fires schedules";

    // --- Operators ---
    /// Pause a queue, or all queues. Replaces an earlier pause of the same unless that lasts as long.
    PauseQueue { queue: Option<QueueName>, until: Option<Instant>, by: String, reason: String } -> Marked [waits]:
        "pause {}{}: {by}, {reason}", Paused(queue.as_ref()), If(" until ", until.map(Utc));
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
        "change deferred job {job}{}{}", If(" to run at ", run_at.map(Utc)), If(", to ", to.as_ref());
    /// Move the unclaimed jobs at these distinct positions to new positions in the lane `to`, except those beyond the first 16 MB.
    /// Under `LockLane` of the first lane.
    MovePositions { from: LaneId, to: LaneId, positions: Vec<LaneSeq> } -> Moved:
        "move {} jobs of {from} to {to}", positions.len();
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
    /// Delete these rows from retryable history, append their negative deltas, and remove their jobs' data from all other rows.
    DiscardTerminal { rows: Vec<TerminalRef> } -> Moved: "discard {} terminal rows", rows.len();
    /// Hide the compact successes at these positions, and remove their data; their receipts stay closed (`R026-17`).
    HideCompleted { slot: Slot, positions: Vec<(LaneId, LaneSeq)> } -> Moved: "hide {} successes in {slot}", positions.len();
    /// Remove the data of those of these jobs that have a registration but are stored in no state, and answer with their ids.
    ScrubRemains { jobs: Vec<JobId> } -> JobsFound [waits]: "scrub the remains of {} jobs", jobs.len();
    /// Load a whole job. A lost body is a fault.
    LoadJob { job: JobId } -> JobLoaded [reads]: "load job {job}";
    /// Read a page of jobs; one that can't be read doesn't hide the others.
    ListJobs { filter: ListFilter } -> JobsListed [reads]: "list {filter}";
    /// Read a number above which no job has its id yet.
    ReadLastId -> LastIdRead [reads]: "read the last job id";
    /// Have each later step of the transaction fail once it has run for this long.
    LimitTime { limit: Span } -> Marked [reads]: "set the statement timeout to {limit}";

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
    FenceClaims { batches: Vec<BatchId>, claims: Vec<ClaimId> } -> Locked [waits, takes_fence, own_plans]:
        "fence {} and expect the times of {} claims", Listed(batches), claims.len();
    /// The same as `FenceAttempt`, and the claim must have the attempt's time.
    FenceClaimedAttempt { attempt: AttemptId, worker: Option<WorkerId> } -> Tried [waits]:
        "lock {} and share the fence of {}", attempt.receipt.id(), attempt.claim();
    /// Store the progress of the worker's attempts whose claims exist, in case it dies, as JSON text; `None` deletes the worker's own
    /// value. Answers whether the worker is known: otherwise nothing is stored, because all of it goes when the worker is removed.
    /// Doesn't wait for the disk.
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
    /// Take the token and the keys of these jobs as `TakeKeys` does, and enqueue the jobs whose keys are free. The
    /// token's `told` names jobs by their index in `jobs`. With `shares`, held keys that coalesce jobs are share-locked for the
    /// rest of the transaction, so that `AwaitProducers` waits for it.
    EnqueueUnique { jobs: Vec<KeyedNewJob>, token: Option<KeptToken>, wait_ms: u32, shares: bool }
        -> UniqueEnqueued [waits, self_contained, own_plans]:
        "enqueue {} jobs with {}", jobs.len(), if token.is_some() { "a token" } else { "unique keys" };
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
    ReadYields -> YieldsRead: "read how long pruning has yielded";
    /// Replace the stored state of yielding.
    StoreYields { state: YieldState } -> Marked [waits]: "store how long pruning has yielded";
    /// Count a truncation, so that a dump with an older snapshot can be recognised. The last step before COMMIT.
    /// The commit then doesn't wait for a synchronous standby.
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
    PrepareLease -> Executed [reads]: "prepare to request the leader lease";
    /// Take or renew the lease of leadership, unless another process holds it. A zero `lease` gives it up.
    TakeLease { holder: i64, lease: Span } -> LeaseTaken [waits]: "request the leader lease for {lease}";
    /// Read whether `holder` has the lease of leadership. Locks nothing.
    CheckLease { holder: i64 } -> LeaseChecked [reads]: "check whether this process is the leader";

    // --- Copies of a database ---
    /// Read whether the installation belongs to the database that it is in.
    ReadHome -> HomeRead [reads]: "check whether the database is a copy";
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
    CheckWitness { witness: Witness } -> WitnessChecked [reads]: "check for older open transactions";
    /// Count, by lane, the unclaimed jobs of the slot whose positions count as spent.
    FindPassedOver { slot: Slot } -> PassedOverFound [reads]: "find jobs in {slot} that claims skipped";
    /// Read whether the slot's row at `position` is unclaimed although another slot's evidence covers it.
    CheckPassedOver { slot: Slot, position: LaneSeq } -> PassedOverChecked [reads]:
        "check whether claims skipped {position} in {slot}";
    /// Requeue the jobs that `FindPassedOver` counts, or none if they can't be identified. Under `LockRing` and `LockLane`.
    RequeuePassedOver { slot: Slot, lane: LaneId } -> JobsRequeued: "requeue skipped jobs of {lane} in {slot}";

    // --- Materialized leases ---
    /// Give an open attempt a lease in the open lease slot, replacing its previous lease (`R026-08`). The deadline becomes at
    /// least `span` from now, unless the claim has none. Without a `state`, the attempt keeps its own. Under the claim's fence.
    MaterializeLease { receipt: Receipt, span: Span, state: Option<crate::LeaseState> } -> LeaseMaterialized [waits]:
        "lease {} for {span}{}", receipt.id(), If(", as ", state.as_ref());
    /// Leave the stored progress of overdue attempts, as `LeaveProgress` does, and make later steps of the transaction skip
    /// claims in which one of them has been extended since the snapshot of `FindOverdue`. Under the claims' fences.
    ConfirmOverdue { receipts: Vec<Receipt> } -> Marked:
        "confirm that {} attempts are overdue, and attach their progress", receipts.len();

    // --- Dead letters ---
    /// Find failed jobs in the queue ring that match the filter and, if given, are among `jobs`; oldest job first, beyond `after`.
    MatchFailed { jobs: Option<Vec<JobId>>, filter: crate::JobFilter, after: Option<JobId>, limit: i64 } -> Matched [reads]:
        "match up to {limit} failures that are not dead letters{}", If(" after job ", after.as_ref());
    /// Move these failures from the queue ring to the open slot of dead letters, as wide rows, and append both deltas (`R026-17`,
    /// `R026-22`). Skips rows that are gone, already moved, or without a body.
    MoveFailed { rows: Vec<TerminalRef> } -> Moved: "move {} failures to the dead letters", rows.len();

    // --- Writing promises ---
    /// Enqueue jobs with their registrations, hooks and needs. Locks the registrations of
    /// parents against the sweep, and an existing batch against being settled. Stores nothing if it reports an error.
    TrackJobs { tracking: Box<Tracking> } -> JobsTracked [any_snapshot, waits]: "track {} jobs", tracking.jobs.len();
    /// Settle a signal unless it is settled, and append a wake-up. Waits for another sender or a timeout.
    SendSignal { token: Handle, value: String } -> SignalSent [any_snapshot, waits]: "signal job {}", token.id();
    /// Take the locks of `FenceAttempt` in one of the worker's own transactions.
    HoldAttempt { receipt: Receipt } -> Locked [waits, takes_fence]: "lock {} and share its claim's fence", receipt.id();
    /// Store a promise of an open attempt unless it exists, and begin or settle its wait. Under the attempt's lock.
    /// Waits only a moment for an uncommitted signal.
    WritePromise { attempt: AttemptId, entry: Entry } -> PromiseWritten [waits, checks_fence]:
        "write the {} of job {}", Written(entry), attempt.receipt.job;
    /// Store the outcomes of distinct jobs or batches, enqueue the hooks that are due, and append a wake-up. A success is
    /// final; another outcome yields to a higher run lease.
    SettleJobs { settlements: Vec<Settlement> } -> Executed [waits]: "settle {} jobs", settlements.len();
    /// Cancel a batch unless it has finished, and append a request to cancel each member that has not succeeded.
    CancelBatch { batch: Handle, grace: Span } -> BatchCancelled [waits]: "cancel batch {} with a grace period of {grace}", batch.id();

    // --- Wake-ups ---
    /// Store or replace the watches of distinct jobs or batches. They need an `AppendWakeUp` in the same transaction.
    StoreWatches { watches: Vec<Watch> } -> Executed [waits]: "store {} watches", watches.len();
    /// Append a wake-up for the watches on these jobs' promises.
    AppendWakeUp { jobs: Vec<JobId> } -> Executed: "append a wake-up for {} jobs", jobs.len();
    /// Find up to `limit` watches on these jobs' settled promises, and try to lock them. For a batch, also try to lock its
    /// registration against new members.
    LockWatches { on: Vec<JobId>, limit: i64 } -> WatchesLocked: "lock up to {limit} due watches on {} jobs", on.len();
    /// Find an unsettled need of each job or batch: the first after the given one, or else the first of all.
    FindOpenNeeds { after: Vec<(JobId, JobId)> } -> NeedsFound [reads]: "find the unmet dependencies of {} jobs", after.len();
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
    /// Delete the promises, needs, watches and hooks of these jobs, except registrations that others need and the evidence
    /// about children that may still run. Under `LockDuePromises`.
    ExpirePromises { jobs: Vec<JobId> } -> Executed [waits]: "expire the promises of {} jobs", jobs.len();
    /// Set when registrations are next reviewed. Under `LockDuePromises`.
    PostponeReviews { until: Vec<(JobId, Instant)> } -> Executed: "postpone the reviews of {} promises", until.len();

    // --- Removed queues ---
    /// The same as `FindLanes`, but find none if the queue is marked as removed.
    FindOpenLanes { queue: QueueName } -> LanesFound [any_snapshot, reads]: "find the lanes of queue {queue}, unless it is removed";
    /// Clear a declared queue's mark of removal if a job has arrived since. Returns whether the queue accepts jobs.
    ReopenQueue { queue: QueueName } -> Tried: "reopen queue {queue} if a job has arrived";
    /// Mark a queue as removed, with its number of finished and pruned jobs. `None` clears the mark.
    MarkRemoved { queue: QueueName, finished: Option<i64> } -> Executed [waits]:
        "mark queue {queue} as {}", if finished.is_some() { "removed" } else { "declared" };
    /// Read the marks of removal, by queue.
    ReadRemovals -> RemovalsRead [reads]: "read the removed queues";

    // --- Carried receipts ---
    /// Find the open receipts of the claim slot and take their fences, without waiting. Returns none unless all can be carried:
    /// they are few, and every fence is free.
    FenceOpenReceipts { slot: Slot } -> ReceiptsFound [waits]: "fence the open receipts of {slot}";
    /// Copy the receipts that are still open to row-local claims in the open slot, and return them. Under their fences.
    CarryReceipts { from: Slot, to: Slot, receipts: Vec<crate::ReceiptId> } -> ReceiptsFound:
        "carry {} receipts of {from} to {to}", receipts.len();

    // --- Heartbeat timeouts ---
    /// Record how long a worker runs jobs after a confirmed heartbeat. Send it with every `Beat`, which may recreate the row.
    DeclareLease { worker: WorkerId, lease: Span } -> Executed [waits]: "record that the lease of {worker} lasts {lease}";
    /// Read the leases that workers have declared, by worker.
    ReadDeclaredLeases -> DeclaredLeasesRead [reads]: "read the leases that workers have declared";

    // --- Settings ---
    /// Replace a queue's limits, or with `None` remove them. A paused group rejects another grouping.
    SetLimits { queue: QueueName, limits: Option<Limits> } -> LimitsChanged [waits]: "set the limits of queue {queue}";
    /// Replace a group's override; a limit without parts deletes it.
    SetGroupLimit { queue: QueueName, group: String, limit: Limit } -> LimitsChanged [waits]:
        "limit group {group:?} of queue {queue} to {limit}";
    /// Pause a group for this long, or with `None` until it is resumed. The longest pause holds.
    PauseGroup { queue: QueueName, group: String, span: Option<Span> } -> LimitsChanged:
        "pause group {group:?} of queue {queue}";
    /// Delete a group's pauses.
    ResumeGroup { queue: QueueName, group: String } -> LimitsChanged [waits]: "resume group {group:?} of queue {queue}";
    /// Halt an ordering key. `group` must be given if the queue has groups, and only then.
    PauseKey { queue: QueueName, group: Option<String>, key: String } -> LimitsChanged [waits]:
        "pause ordering key {key:?} of queue {queue}";
    /// End all halts of an ordering key.
    ResumeKey { queue: QueueName, group: Option<String>, key: String } -> LimitsChanged [waits]:
        "resume ordering key {key:?} of queue {queue}";
    /// List the halted keys of an ordered queue: those that a failure has halted first, and then by age.
    ListHalts { queue: QueueName, limit: i64 } -> HaltsListed [reads]: "list up to {limit} halted keys of queue {queue}";
    /// End the halts that these retried heads have caused. Under the queue's lock.
    EndHalts { queue: QueueName, heads: Vec<(OrderKey, JobId)> } -> Executed [waits]: "end {} halts of queue {queue}", heads.len();
    /// Pause the groups of those of these attempts that count against limits.
    PauseGroupsOf { attempts: Vec<(ReceiptId, Span)> } -> Executed: "pause the groups of {} attempts", attempts.len();

    // --- A limited claim ---
    /// Lock all lanes of a queue in ascending order, waiting as `LockLane` does. Together they are the queue's lock, which
    /// every later step of a limited claim needs.
    LockLanes { queue: QueueName } -> LanesFound [waits, needs_no_begin]: "lock the lanes of queue {queue}";
    /// Read a queue's settings and state, and what `ReadPosition` reads for a plain claim.
    ReadFlow { queue: QueueName } -> FlowRead [reads]: "read the flow control state of queue {queue}";
    /// Read the unreleased attempts with these receipts, or all from a receipt on, and whether each is still open. Note
    /// the keys of the closed ones.
    CheckAttempts { queue: QueueName, receipts: Vec<ReceiptId>, from: Option<ReceiptId> } -> AttemptsChecked [reads]:
        "check the attempts of queue {queue}";
    /// Find the queue's open attempts, with their keys under these limits.
    FindRunning { queue: QueueName, keys: Limits } -> AttemptsChecked [reads]: "find the open attempts of queue {queue}";
    /// Find a page of the queue's parked jobs, by id, with their keys under these limits.
    FindParked { queue: QueueName, keys: Limits, after: JobId } -> ParkedFound [reads]:
        "find parked jobs of queue {queue} after job {after}";
    /// List stored groups by name.
    ListGroups { queue: QueueName, from: String, limit: i64 } -> GroupsListed [reads]:
        "list up to {limit} groups of queue {queue}";
    /// List the idle groups that expire in this closed range, earliest first.
    ListIdleGroups { queue: QueueName, from: i64, to: i64, limit: i64 } -> GroupsListed [reads]:
        "list up to {limit} idle groups of queue {queue}";
    /// List the ordering keys that have a head.
    ListOrders { queue: QueueName, from: OrderKey, limit: i64 } -> OrdersListed [reads]:
        "list up to {limit} ordering keys of queue {queue}";
    /// Read the named groups, the first `listed` that are due within a second, and enough of their first jobs to start `rows`.
    /// Without names, read the groups that `FindWaiting` and `CheckAttempts` have noted, and lower both numbers by the jobs
    /// that the queue's limit leaves no room for.
    ReadGroups { queue: QueueName, names: Option<Vec<String>>, listed: i64, rows: i64 } -> GroupsRead [reads]:
        "read groups of queue {queue}, up to {listed} due ones and their jobs for {rows} rows";
    /// Read those of these ordering keys that have a head or are halted, and search for the head and its successor. Without
    /// keys, read those that `FindWaiting` and `CheckAttempts` have noted.
    ReadOrders { queue: QueueName, keys: Option<Vec<OrderKey>> } -> OrdersRead [reads]:
        "read ordering keys of queue {queue}";
    /// Spend the positions of unclaimed jobs, and defer the jobs with these keys.
    ParkJobs { queue: QueueName, jobs: Vec<Placement>, spent_to: LaneSeq } -> JobsParked: "park {} jobs of queue {queue}", jobs.len();
    /// Give parked jobs new keys and numbers. Waits for one that is being cancelled. Refused as a conflict if one is gone.
    ReparkJobs { jobs: Vec<Placement> } -> JobsParked [waits]: "park {} jobs again", jobs.len();
    /// Append jobs from their lines to their lanes, already claimed, and note their receipts for `StoreFlow`. Waits for one
    /// that is being cancelled.
    ServeJobs { queue: QueueName, jobs: Vec<Placement>, spent_to: LaneSeq, at: Instant, deadline: Option<Span>, worker: Option<WorkerId> }
        -> JobsServed [waits]: "serve {} parked jobs of queue {queue}", jobs.len();
    /// Store what a limited claim has changed.
    StoreFlow { changes: Box<FlowChanges> } -> Executed: "store the flow control state of queue {}", changes.queue;
    /// Delete a queue's groups, ordering keys and attempts. With `removed_at`, also delete its state, and its settings if
    /// they still have that version.
    ClearFlow { queue: QueueName, removed_at: Option<i64> } -> Executed [waits]: "clear the flow control state of queue {queue}";

    // --- Operators ---
    /// Append parked jobs to other lanes, by arrival, but each head before its successors. One that is in its new lane already stays parked, and counts as moved.
    /// One that is behind a head of the same queue only changes its lane.
    MoveParked { jobs: Vec<(JobId, LaneId)> } -> Moved [waits]: "move {} parked jobs", jobs.len();
    /// Read the limits of all queues.
    ReadLimits -> LimitsRead [reads]: "read the limits of all queues";
    /// Count the parked jobs of a queue's groups. Paused groups come first, then the largest.
    CountGroups { queue: QueueName, limit: i64 } -> GroupsCounted [reads]: "count up to {limit} groups of queue {queue}";
    /// Read where a job is parked.
    ReadParked { job: JobId } -> ParkedRead [reads]: "read where job {job} is parked";

    // --- Activity ---
    /// Store the run times, waiting times and outcomes of the worker's attempts in the last `span`, once for each number, and delete
    /// reports that are older than an hour.
    ReportAttempts { worker: WorkerId, report: i64, span: Span, of: Vec<(KindTimes, crate::KindOutcomes)> } -> Marked [waits]:
        "store report {report} of {worker}, with the attempts of {} kinds of jobs", of.len();
    /// Add the new reports and each queue's backlog to the stored samples, and delete expired samples. The backlog was
    /// empty for the last `idle`. Returns whether there was a report or a backlog; otherwise nothing is written.
    SampleActivity { idle: Span } -> Tried [waits]: "sample the activity of all queues, after {idle} without any";
    /// Check whether another transaction is enqueuing, a report waits to be sampled, or a position was drawn after `last`.
    CheckActivity { last: Option<JobId> } -> Tried [reads]: "check for activity{}", If(" after ", *last);

    // --- Searching args and tags ---
    /// As `ListJobs`, with conditions on args and tags, and with the beginning of each job's args. The page also has
    /// the jobs in the states `also`. One snapshot covers them all, so a job that moves among them is listed exactly once.
    SearchJobs { filter: ListFilter, also: Vec<crate::JobState>, content: crate::ContentFilter } -> JobsSearched [reads]:
        "search for {filter}{content}{}", If(", also in other states: ", Some(also.len()).filter(|n| *n > 0));

    // --- Backlogs ---
    /// Like `MeasureWaiting`, but counts all unclaimed jobs of the slot.
    MeasureBacklog { slot: Slot } -> WaitingMeasured [reads]: "measure the backlog of {slot}";
    /// Count the queue slot's rows of evidence. Claiming, cancelling or moving one of its jobs adds a row.
    CountEvidence { slot: Slot } -> EvidenceCounted [reads]: "count the evidence in {slot}";

    // --- Summaries ---
    /// Find the sealed slots of the queue ring whose compact successes are worth summarising, or summarising again.
    FindUnsummarized -> SlotsFound [reads]: "find slots to summarise";
    /// Store each idle lane's number of compact successes in a sealed slot, so that counts need not read them. No reply of
    /// another step changes. Needs `LockRing`.
    SummarizeSlot { slot: Slot } -> Executed: "summarise the successes in {slot}";

    // --- Repairing workflows ---
    /// Forget the job's promises from the first of those named that was settled, and all that are unsettled. A signal keeps
    /// its token, and the children of forgotten steps are detached. Only for a job that this transaction has retried.
    ForgetSteps { job: JobId, from: Vec<String> } -> Executed [waits]: "forget steps of job {job}, from one of {}", from.len();
    /// Find the first parent of each job that failed or was cancelled.
    FindFailedNeeds { jobs: Vec<JobId> } -> NeedsFound [reads]: "find the failed parents of {} jobs", jobs.len();
    /// Cancel each deferred job that still has its run lease, unless the given parent has been retried.
    CancelDependants { jobs: Vec<(JobId, RunLease, JobId)> } -> Moved [waits]: "cancel {} dependants", jobs.len();
    /// Write a new row of history for each of these jobs that a prune has dropped and whose body was kept.
    RestoreDependants { jobs: Vec<JobId> } -> Moved [waits]: "restore the pruned dependants among {} jobs", jobs.len();
    /// Make the sleeps that these scheduled jobs are due for end at another time; `None` for now.
    MoveSleeps { jobs: Vec<JobId>, to: Option<Instant> } -> Executed [waits]: "move the sleeps of {} jobs", jobs.len();

    // --- Children, attempts per step and addresses ---
    /// Record that a job's stored step has spawned a job or batch. A need that the job already has stays as it is.
    AdoptChild { parent: JobId, step: String, child: JobId, bond: crate::graph::Bond } -> Executed [waits]:
        "record that the step {step:?} of job {parent} has spawned job {child}, {bond}";
    /// Set how many attempts distinct jobs have used. Only for jobs whose attempts this transaction has closed.
    SetAttempts { jobs: Vec<(JobId, crate::Attempt)> } -> Executed: "set the attempt counts of {} jobs", jobs.len();
    /// Give an address to an unsettled signal, and settle it with a value that was sent early. Returns the live job that
    /// holds the address instead. Under the attempt's lock. Waits only a moment for an uncommitted signal.
    HoldAddress { job: JobId, signal: String, address: String } -> JobsFound [waits]:
        "give an address to the signal {signal:?} of job {job}";
    /// Settle the signal that holds an address, or else keep the value for it. Waits for another sender or a timeout.
    SignalAddress { address: String, value: String } -> SignalSent [any_snapshot, waits]: "signal the address {address:?}";
    /// Give a handle to a job that this transaction has enqueued with the mark of a tracked job.
    RegisterJob { job: JobId } -> Executed: "register job {job}";
    /// Store new steps of open attempts, skipping those whose locks are taken or whose receipts were carried. Returns the steps
    /// that it stored. Only for jobs that are registered.
    WriteSteps { steps: Vec<(AttemptId, Entry)> } -> PromisesRead [rejects_read_only, needs_no_begin]: "write {} steps", steps.len();

    // --- Mailboxes ---
    /// Queue a message unless its id is taken or it is rejected, and settle the receive that waits for it. Waits for other senders.
    SendMessage { to: crate::mailbox::Recipient, id: String, value: String } -> MessageSent [any_snapshot, waits]: "send a message to {to}";
    /// Make an unsettled signal a mailbox. Under the attempt's lock.
    OpenMailbox { job: JobId, mailbox: String } -> Executed [waits]: "open the mailbox {mailbox:?} of job {job}";
    /// Store a receive unless it exists. If it is unsettled, it gets the first message after this number, or else the next that is
    /// sent. Under the attempt's lock. Waits only a moment for an uncommitted message.
    ReceiveMessage { job: JobId, mailbox: String, name: String, after: i64 } -> Executed [waits]:
        "receive from the mailbox {mailbox:?} of job {job} as {name:?}, after message {after}";
    /// Have a mailbox reject further messages. Under the attempt's lock.
    CloseMailbox { job: JobId, mailbox: String } -> Executed [waits]: "close the mailbox {mailbox:?} of job {job}";
    /// Read a mailbox's messages after this number, in order.
    ReadMessages { job: JobId, mailbox: String, after: i64 } -> MessagesRead [reads]:
        "read the mailbox {mailbox:?} of job {job} after message {after}";

    // --- Pauses that handlers request ---
    /// Pause distinct queues, locked in this order, each for a time and with a reason. A pause that is in force keeps its
    /// author and reason, and the later end.
    PauseQueuesFor { by: String, pauses: Vec<(QueueName, Span, String)> } -> Executed [waits]:
        "pause {} queues for {by}", pauses.len();

    // --- Limited claims in place, and moves of ordered jobs ---
    /// Find the first unclaimed jobs of a limited queue, by position: a page with their keys or, if it has no keys, up to
    /// `rows` of each priority, and no more than its burst unless `past_burst`. If the window names a segment that is no longer
    /// the only one, find none. Note their keys.
    FindWaiting { queue: QueueName, window: Window, rows: i64, past_burst: bool } -> ArrivalsFound [reads]:
        "find the waiting jobs of queue {queue} for {rows} rows, {window}";
    /// Claim unclaimed jobs where they are, and return them in the given order. This transaction must spend all earlier
    /// positions of their lanes too. The producers of all positions up to `settled` have finished. Note the receipts for `StoreFlow`.
    ClaimInPlace { jobs: Vec<crate::ReadyRef>, settled: LaneSeq, at: Instant, deadline: Option<Span>, worker: Option<WorkerId> }
        -> ClaimedInPlace: "claim {} jobs in place", jobs.len();
    /// As `PollLanes`, for all lanes of limited queues. A queue's lowest lane also holds jobs if the queue has attempts,
    /// heads, due or expired groups, or new settings.
    PollLimited { lanes: Vec<(LaneId, Window)> } -> Polled [reads]: "poll {} lanes of limited queues", lanes.len();
    /// Find the deferred heads and the successors of these ordering keys: by key, and then in their order.
    FindOrdered { queue: QueueName, keys: Vec<OrderKey> } -> ParkedFound [reads]:
        "find the jobs of {} ordering keys of queue {queue}", keys.len();

    // --- Finding jobs, and their logs ---
    /// Find the highest ids between two exclusive bounds whose jobs, in any state, meet the query's conditions. It may also
    /// return jobs that are no longer stored.
    FindJobs { query: Box<crate::JobQuery>, between: (JobId, JobId), limit: i64 } -> JobsFound [reads]:
        "find up to {limit} jobs between {} and {}", between.0, between.1;
    /// Let the next ends of this transaction replace the logs in their jobs' payloads, as JSON text.
    LeaveLogs { of: Vec<(Receipt, String)> } -> Marked [needs_no_begin]: "attach the logs of {} attempts", of.len();

    // --- Overviews of workflows ---
    /// Read up to `limit` relatives of a job or batch for each relation. Its own batch comes first, and completed ones come
    /// last. Pending, failed and cancelled ones take turns, each by id.
    ReadRelatives { job: JobId, limit: i64 } -> RelativesRead [reads]: "read up to {limit} relatives of job {job} for each relation";
    /// Find up to `limit` batches and workflows in a state, among the `rows` registrations whose ids are next below `before`.
    FindWorkflows { state: crate::overview::WorkflowState, before: JobId, rows: i64, limit: i64 } -> WorkflowsFound [reads]:
        "find up to {limit} {state} workflows among {rows} registrations before job {before}";
    /// Read the kinds and states of those of these distinct jobs that are stored.
    DescribeJobs { jobs: Vec<JobId> } -> JobsDescribed [reads]: "describe {} jobs", jobs.len();

    // --- The retention of completed jobs ---
    /// As `StoreRetention`, for completed and cancelled jobs.
    RetainCompleted { span: Option<Span>, only_raises: bool } -> Marked:
        "{} how long completed jobs are retained{}", if *only_raises { "raise" } else { "reset" }, If(" to ", span.as_ref());

    // --- The destinations and the cost of a prune ---
    /// Count the queue slot's failures inside the floor, for each lane whose queue keeps dead letters.
    CountDeadLetters { slot: Slot, cutoff: Cutoff } -> FailuresCounted [reads]:
        "count the failures of {slot} that become dead letters, {cutoff}";
    /// Insert a wide copy of every failure inside the floor into the segment `to`, under its own position, and append its
    /// delta there (`R032-03` to `R032-05`). Covers these lanes, or all `except` these.
    CarryFailures { from: Slot, to: Segment, cutoff: Cutoff, lanes: Vec<LaneId>, except: bool } -> Carried:
        "carry failures of {from} to {to}{}, {cutoff}",
        If(if *except { ", lanes excluded: " } else { ", lanes included: " }, Some(&lanes.len()).filter(|n| **n > 0));
    /// As `FenceOpenReceipts`, but without taking or testing the fences.
    FindOpenReceipts { slot: Slot } -> ReceiptsFound [reads]: "find the open receipts of {slot}";
    /// Wait for the transactions that now hold locks on the slot's children, as `Exclude` would, but request no lock.
    AwaitHolders { ring: Ring, slot: Slot, timeout_ms: u32 } -> Locked [reads, waits]:
        "check that nobody stays in {slot} of the {ring} ring, waiting {timeout_ms} ms at most";
    /// Measure a queue slot and its dead ready rows. More exact than `ObserveLoads`, but it may read all the live ones.
    MeasureWaste { slot: Slot } -> WasteMeasured [reads]: "measure the dead rows in {slot}";

    // --- The order of events, and stored failures ---
    /// Read a job's signals, sleeps and waits, without tokens and values. A wait's `job` is the awaited job. `settled_at` is the
    /// time of the event or the timeout that ends it, even if no attempt has stored that yet.
    ReadWaits { job: JobId } -> PromisesRead [reads]: "read the waits of job {job}";
    /// Read the failures that these jobs replay: those of steps, and those that a wait has copied before a later step.
    ReadFailures { jobs: Vec<JobId> } -> PromisesRead [reads]: "read the stored failures of {} jobs", jobs.len();
    /// Delete promises of a job that this transaction has retried, or under its attempt's lock. Returns the jobs and batches
    /// that they waited for.
    ForgetEntries { job: JobId, names: Vec<String> } -> JobsFound [waits]: "forget {} entries of job {job}", names.len();

    // --- Selections and their plans ---
    /// The ids of the jobs that `SearchJobs` lists.
    SelectIds { filter: ListFilter, also: Vec<crate::JobState>, content: crate::ContentFilter } -> JobsFound [reads]:
        "list the ids of {filter}{content}{}", If(", also in other states: ", Some(also.len()).filter(|n| *n > 0));
    /// The ascending ids of the matching jobs that are pruned, but whose registrations remain. With `undecided`, those of the jobs
    /// that may match, but whose terms cannot tell.
    SelectKept { filter: ListFilter, content: crate::ContentFilter, undecided: bool } -> JobsFound [reads]: "list the kept bodies of {filter}{content}";
    /// As `SearchJobs`, for scheduled or retryable jobs: by due time and id, beginning after these.
    ListDue { filter: ListFilter, content: crate::ContentFilter, after: Option<(Instant, JobId)> } -> JobsSearched [reads]:
        "list {filter}{content} by due time";
    /// As `MatchTerminal`, for those of these jobs that failed or were cancelled by `until`.
    MatchEnded { jobs: Vec<JobId>, until: Option<Instant> } -> Matched [reads]: "match the terminal rows of {} jobs", jobs.len();

    // --- Cheap checks before searches ---
    /// As `PollLanes`, but search only the slot of `open`, and each lane above its floor; a lane without one is only checked
    /// for a pause. Then read the position and the ring's state. If the position has reached `sample_from`, or the state is not
    /// `open`, take a transaction id after that.
    PollOpen { lanes: Vec<(LaneId, Option<LaneSeq>)>, open: Option<crate::Opening>, sample_from: LaneSeq }
        -> OpenPolled [reads, self_contained, rejects_read_only]: "poll {} lanes in the open slot", lanes.len();
    /// As `ReadNextDue`, in a statement that needs no transaction block.
    CheckDue -> NextDue [reads, self_contained]: "check when the next deferred job is due";
    /// Check whether `FindSilent`, `FindDueCancels` or `FindOverdue` may find anything.
    CheckRescues { silent_after: Span } -> RescuesChecked [reads, self_contained]: "check whether a rescue may be due";
    /// Measure the open slot of each ring, and compute a digest of all slots' states and of the stored retention.
    CheckRings -> RingsChecked [reads, self_contained]: "check whether the rings have changed";

    // --- Sequences that are ahead ---
    /// As `RestoreOpenSegment`, and advance the sequence of receipts to a valid claim id if it is at none. Locks the queue ring
    /// only if either is necessary.
    RealignSequences -> Executed [waits]: "realign the sequences";

    // --- Errors as operators see them ---
    /// Let the next `CloseAttempts` of this transaction store these details beside the errors.
    LeaveDetails { of: Vec<(Receipt, String)> } -> Marked [needs_no_begin]: "attach the error details of {} attempts", of.len();

    // --- Synchronous replication ---
    /// Make the commit wait for the synchronous standby although the transaction changes nothing. A commit that it has read may
    /// be visible without being replicated, if that commit's own wait was cancelled.
    AwaitStandby -> Executed: "await the synchronous standby";

    // --- Failures that a repair needs ---
    /// Read the slot's failures past the floor that have a relative, and the jobs and batches that are connected to
    /// them through others that did not succeed. Leaves out successes, and failures whose body is missing.
    SurveyNeeds { slot: Slot, cutoff: Option<Cutoff> } -> NeedsSurveyed [reads]:
        "find the jobs that need the expired failures of {slot}, {}", Floored(*cutoff);
    /// As `CarryFailures`, for the failures of these jobs that are past the floor.
    CarryNeeded { from: Slot, to: Segment, cutoff: Option<Cutoff>, jobs: Vec<JobId> } -> Carried:
        "carry {} needed failures of {from} to {to}, {}", jobs.len(), Floored(*cutoff);
    /// As `FoldRollup`, without the failures of the `needed` jobs.
    FoldDropped { slot: Slot, cutoff: Option<Cutoff>, needed: Vec<JobId> } -> Folded:
        "fold the terminal rows of {slot} into the rollups except {} needed failures, {}", needed.len(), Floored(*cutoff);
    /// Count each queue's pruned jobs that were restored from their kept bodies. Omits queues that have none.
    CountRestores -> RestoresCounted [reads]: "count the restored jobs";

    // --- Actions as plans ---
    /// Read the states and places of those of these distinct jobs that are stored or can be restored.
    SurveyJobs { jobs: Vec<JobId> } -> JobsSurveyed [reads]: "survey {} jobs", jobs.len();
    /// Read what `RetakeKeys` would find for the failed and cancelled jobs among these, including those that a retry would restore.
    /// Takes no locks.
    SurveyKeys { jobs: Vec<JobId> } -> KeysRetaken [reads]: "survey the unique keys of {} jobs", jobs.len();
    /// Record that this transaction retries these roots of a downstream retry. `selection` is a digest of its selection.
    OpenRetry { selection: i64, roots: Vec<JobId> } -> Executed: "record {} roots of the retry {selection}", roots.len();
    /// Read the distinct roots above `after` that were recorded within [`PROMISES_KEPT_FOR`](crate::limits::PROMISES_KEPT_FOR).
    ReadOpenRetries { selection: i64, after: JobId, limit: i64 } -> JobsFound [reads]:
        "read up to {limit} roots of the retry {selection} after job {after}";
    /// Delete the selection's records whose first root is among `roots`, and all expired records.
    CloseRetries { selection: i64, roots: Vec<JobId> } -> Executed [waits]: "forget {} roots of the retry {selection}", roots.len();
    /// Find those of these jobs and batches that have an unfired failure hook; if `on_cancel`, a hook that a cancellation fires.
    FindHooks { jobs: Vec<JobId>, on_cancel: bool } -> JobsFound [reads]:
        "find the {} hooks of {} jobs", if *on_cancel { "cancellation" } else { "failure" }, jobs.len();
    /// Delete the unfired failure hooks of these jobs.
    DropHooks { jobs: Vec<JobId> } -> Executed [waits]: "drop the failure hooks of {} jobs", jobs.len();
    /// List a queue's unclaimed jobs after a position, in the order of their positions and with their keys.
    ListInLanes { queue: QueueName, keys: Limits, after: LaneSeq, limit: i64 } -> InLanesListed [reads]:
        "list up to {limit} jobs in the lanes of queue {queue} after {after}";
    /// Compute the keys of the deferred and parked jobs among these.
    ReadDeferredKeys { jobs: Vec<JobId>, keys: Limits } -> ParkedFound [reads]: "read the keys of {} deferred jobs", jobs.len();

    // --- Large graphs ---
    /// Read up to `limit` of the needs that these jobs and batches have, or that others have `on_them`, after this owner and target.
    PageNeeds { jobs: Vec<JobId>, on_them: bool, after: Option<(JobId, JobId)>, limit: i64 } -> NeedsRead [reads]:
        "read a page of the dependencies {} {} jobs", if *on_them { "on" } else { "of" }, jobs.len();

    // --- Claims behind a pooler ---
    /// Read the clock. Refused as a conflict if the server's history is not `history`, or if the clock is past `expires`.
    ConfirmClaim { history: Option<crate::HistoryId>, expires: Option<Instant> } -> ClaimConfirmed [reads]:
        "confirm the claim{}{}", if history.is_some() { " in its history" } else { "" }, If(" until ", expires.map(Utc));

    // --- Light loads ---
    /// Read when the next job is due, among those from `from` until `within` from now, and whether requests or wake-ups of
    /// watched jobs wait. With `promises`, also whether other wake-ups or reviews wait.
    CheckWork { from: Instant, within: Span, promises: bool } -> WorkChecked [reads, self_contained, rejects_read_only]:
        "check for jobs that are due from {} and within {within}{}", Utc(*from), if *promises { ", and for promises" } else { "" };
    /// As `PromoteDue`, for the jobs that are due from `from` on. Promotes none if there are more than `limit`.
    PromoteFrom { from: Instant, limit: i64 } -> Promoted [rejects_read_only]:
        "promote the jobs that are due from {}, unless there are more than {limit}", Utc(*from);
    /// Check whether any watch names the result of one of these jobs.
    CheckWatches { on: Vec<JobId> } -> WatchesChecked [reads, self_contained, rejects_read_only]:
        "check for watches on {} jobs", on.len();
    /// Delete up to `limit` wake-ups that no other session has taken, and return their jobs and whether the limit was reached. Point
    /// each watch that has a settled promise of these jobs among its others at that promise.
    TakeWakeUpPage { limit: i64 } -> WakeUpsTaken [waits]: "take a page of up to {limit} wake-ups";

    // --- Retries in the order of ids ---
    /// As `RetryTerminal`, for jobs with or without unique keys. `RetakeKeys` has locked the keys.
    RetryMixed { rows: Vec<TerminalRef>, args: Option<String> } -> Moved:
        "retry {} terminal rows with or without unique keys{}", rows.len(), if args.is_some() { " with other args" } else { "" };

    // --- Doubt ---
    /// After any `LeaveLogs` and `LeaveDetails`, have the transaction's later endings store this JSON as the `doubt` of these attempts.
    LeaveDoubts { of: Vec<(Receipt, String)> } -> Marked: "mark {} attempts as doubtful", of.len();

    // --- Waiting after a retry ---
    /// As `ReadHandles`, but a failure is pending once it is retried, or a retry is requested.
    PollHandles { handles: Vec<Handle> } -> PromisesRead [reads]: "poll for the outcomes of {} jobs", handles.len();
    /// Clear the deadline and any timeout of a sleep, signal or wait, if a retry has listed it, and take it off that list.
    RestartTimer { job: JobId, name: String } -> Executed [waits]: "restart the timer {name} of job {job}";

    // --- Correcting the items of a map ---
    /// Set the value of a job's entry, which keeps its time. A missing entry is stored as a marker. Only for a job that this
    /// transaction has retried, or under its attempt's lock.
    ReviseEntry { job: JobId, name: String, value: String } -> Executed [waits]: "revise the entry {name:?} of job {job}";

    // --- Declared limits ---
    /// Lock a queue's declaration, and its limits if it has any.
    LockLimits { queue: QueueName } -> Locked [waits]: "lock the limits of queue {queue}";
    /// Read the limits that were last declared for a queue.
    ReadDeclaredLimits { queue: QueueName } -> DeclaredLimitsRead [reads]: "read the declared limits of queue {queue}";
    /// After `LockLimits`, replace a queue's declaration. The limits that apply don't change.
    StoreDeclaredLimits { queue: QueueName, limits: Limits } -> Executed: "store the declared limits of queue {queue}";

    // --- Named rates ---
    /// Read the named rate, or all of them, by name.
    ReadRates { name: Option<RateName> } -> RatesRead [reads]: "read the named rates{}", If(" called ", name.as_ref());
    /// Lock a named rate, and create or replace it. Its declaration stays.
    SetRate { name: RateName, rate: Rate } -> Executed [waits]: "set the rate {name} to {rate}";
    /// After `SetRate`, record the rate as its declaration.
    MarkRateDeclared { name: RateName } -> Executed: "store the declaration of the rate {name}";
    /// Delete a named rate, with its declaration and its bucket.
    RemoveRate { name: RateName } -> RateRemoved [waits]: "remove the rate {name}";
    /// Lock a named rate, and reserve the start of a call within `max_wait`. The transaction's commit is not durable.
    ReserveRate { name: RateName, cost: u32, max_wait: Span } -> RateReserved [waits, needs_no_begin]:
        "reserve {cost} of the rate {name} within {max_wait}";

    // --- Checkpoints ---
    /// As `SetAttempts`, and store the count as `recounted` in each job's last error.
    RecountAttempts { jobs: Vec<(JobId, crate::Attempt)> } -> Executed: "recount the attempts of {} jobs", jobs.len();

    // --- Reruns ---
    /// Read the completed jobs among these distinct jobs, and with `copies` the jobs that would repeat them.
    ReadSuccesses { jobs: Vec<JobId>, copies: bool } -> SuccessesRead [reads]:
        "read the successes among {} jobs{}", jobs.len(), if *copies { " with their copies" } else { "" };
    /// Find the first jobs from `first` to `last` that hold a unique key for a period or forever. This reads all keys.
    FindLastingKeys { first: JobId, last: JobId, limit: i64 } -> JobsFound [reads]:
        "find up to {limit} jobs from {first} to {last} whose keys outlast them";
    /// Read what `LockCopiedKeys` would find, without taking locks.
    ReadCopiedKeys { keys: Vec<(JobId, JobKey)> } -> KeysRetaken [reads]: "read the unique keys of {} successes", keys.len();
    /// As `RetakeKeys`, for the distinct keys of these completed jobs.
    LockCopiedKeys { keys: Vec<(JobId, JobKey)> } -> KeysRetaken [waits]: "lock the unique keys of {} successes", keys.len();
    /// Let each job hold a token that `TakeKeys` has locked, for [`TOKEN_LASTS`](crate::limits::TOKEN_LASTS).
    KeepTokens { tokens: Vec<(JobId, JobKey)> } -> Executed: "store the tokens of {} jobs", tokens.len();

    // --- Withdrawn retries ---
    /// Request the cancellation of the attached children of these jobs, as their own cancellation does.
    CancelChildren { jobs: Vec<JobId> } -> Executed: "request that the children of {} jobs are cancelled", jobs.len();

    // --- Jobs that a retry leaves out ---
    /// Find those of these jobs that `MarkDeliberate` would change.
    FindUnmarked { jobs: Vec<JobId> } -> JobsFound [reads]: "find the tracked jobs among {} jobs to cancel", jobs.len();
    /// Record that somebody has asked to cancel these jobs, so that the retry of another job does not revive them.
    MarkDeliberate { jobs: Vec<JobId> } -> Executed [waits]: "record the deliberate cancellation of {} jobs", jobs.len();
    /// Lock the registrations of these jobs, and find those that somebody has cancelled, or has asked to cancel.
    FindDeliberate { jobs: Vec<JobId> } -> JobsFound [waits]: "find the deliberate cancellations among {} jobs", jobs.len();
    /// Find those of these jobs whose failure or cancellation has enqueued a hook, or is too old to tell.
    FindHooked { jobs: Vec<JobId> } -> JobsFound [reads]: "find which of {} jobs have run their failure hooks", jobs.len();

    // --- New groupings ---
    /// After `LockLimits`, delete the pauses of these groups. The `SetLimits` that follows makes claims review them.
    EndGroupPauses { queue: QueueName, groups: Vec<String> } -> Executed [waits]:
        "end the pauses of {} groups of queue {queue}", groups.len();
}
