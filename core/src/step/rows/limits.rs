//! Steps for limited queues (docs/internals/limits.md).

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Settings ---
    /// Replace a queue's limits and activate the installation, or with `None` remove them, with all overrides and pauses.
    SetLimits { queue: QueueName, limits: Option<Limits> } -> LimitsChanged [waits]: "set the limits of queue {queue}";
    /// Replace a group's override; a limit without parts deletes it.
    SetGroupLimit { queue: QueueName, group: String, limit: Limit } -> LimitsChanged [waits]:
        "limit group {group:?} of queue {queue} to {limit}";
    /// Pause a group for this long, or with `None` until it is resumed. The longest pause holds.
    PauseGroup { queue: QueueName, group: String, span: Option<Span> } -> LimitsChanged:
        "pause group {group:?} of queue {queue}";
    /// Delete a group's pauses.
    ResumeGroup { queue: QueueName, group: String } -> LimitsChanged [waits]: "resume group {group:?} of queue {queue}";
    /// Pause the groups of those of these attempts that count against limits.
    PauseGroupsOf { attempts: Vec<(ReceiptId, Span)> } -> Executed: "pause the groups of {} attempts", attempts.len();

    // --- A limited claim ---
    /// Lock all lanes of a queue in ascending order, waiting as `LockLane` does. Together they are the queue's lock, which
    /// every later step of a limited claim needs.
    LockLanes { queue: QueueName } -> LanesFound [waits]: "lock the lanes of queue {queue}";
    /// Read a queue's settings and state, and what `ReadPosition` reads for a plain claim.
    ReadFlow { queue: QueueName } -> FlowRead [reads]: "read the flow of queue {queue}";
    /// Find a page of the unclaimed jobs of all the queue's lanes, by position, with their keys.
    FindArrivals { queue: QueueName, window: Window } -> ArrivalsFound [reads]: "find the new jobs of queue {queue} {window}";
    /// Read the unreleased attempts with these receipts, or all from a receipt on, and whether each is still open.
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
    /// Read the named groups, and the first `listed` by due time and turn that are due in this closed range.
    ReadGroups { queue: QueueName, names: Vec<String>, due: (i64, i64), listed: i64 } -> GroupsRead [reads]:
        "read {} groups of queue {queue} and up to {listed} due ones", names.len();
    /// Read those of these ordering keys that have a head. Where asked, also search for the head and its successor.
    ReadOrders { queue: QueueName, keys: Vec<(OrderKey, bool)> } -> OrdersRead [reads]:
        "read {} ordering keys of queue {queue}", keys.len();
    /// Spend the positions of unclaimed jobs, and defer the jobs with these keys.
    ParkJobs { queue: QueueName, jobs: Vec<Placement>, spent_to: LaneSeq } -> JobsParked: "park {} jobs of queue {queue}", jobs.len();
    /// Give those of these jobs that are still parked new keys and numbers. Waits for one that is being cancelled.
    ReparkJobs { jobs: Vec<Placement> } -> JobsParked [waits]: "park {} jobs again", jobs.len();
    /// Append the first parked jobs of some lines to their lanes, already claimed. Waits for one that is being cancelled.
    ServeJobs { queue: QueueName, takes: Vec<Take>, spent_to: LaneSeq, at: Instant, deadline: Option<Span>, worker: Option<WorkerId> }
        -> JobsServed [waits]: "serve {} lines of queue {queue}", takes.len();
    /// Store what a limited claim has changed.
    StoreFlow { changes: Box<FlowChanges> } -> Executed: "store the flow of queue {}", changes.queue;
    /// Delete a queue's groups, ordering keys and attempts. With `removed_at`, also delete its state, and its settings if
    /// they still have that version.
    ClearFlow { queue: QueueName, removed_at: Option<i64> } -> Executed [waits]: "clear the flow of queue {queue}";

    // --- Operators ---
    /// Append parked jobs to other lanes, by arrival. One that is in its new lane already stays parked, and counts as moved.
    /// One that is behind a head of the same queue only changes its lane.
    MoveParked { jobs: Vec<(JobId, LaneId)> } -> Moved [waits]: "move {} parked jobs", jobs.len();
    /// Read the limits of all queues.
    ReadLimits -> LimitsRead [reads]: "read the limits of all queues";
    /// Count the parked jobs of a queue's groups. Paused groups come first, then the largest.
    CountGroups { queue: QueueName, limit: i64 } -> GroupsCounted [reads]: "count up to {limit} groups of queue {queue}";
    /// Read where a job is parked.
    ReadParked { job: JobId } -> ParkedRead [reads]: "read where job {job} is parked";
} } }
pub(in crate::step) use rows;
