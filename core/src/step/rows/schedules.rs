//! Steps for the options and the validation of schedules, and for removed queues.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    // --- Schedules ---
    /// Read the clock and all schedules with their options, by name.
    ReadScheduleStatuses -> ScheduleStatusesRead [reads]: "read all schedules with their options";
    /// The same as `StoreSchedule`, with the options. Only this step may change the last job of a schedule that skips.
    StoreScheduleStatus { status: crate::ScheduleStatus } -> Tried [waits]:
        "store schedule {}, which is {}", status.schedule.name, status.state();
    /// Record that a worker fires schedules. Writes nothing if that is known, or if the worker is not.
    MarkFiring { worker: WorkerId } -> Executed [waits]: "record that {worker} fires schedules";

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
} } }
pub(in crate::step) use rows;
