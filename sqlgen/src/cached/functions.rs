//! Lists the statements that have functions. Their files declare the parameters and the columns.

use std::sync::LazyLock;

use super::{Function, function};
use crate::template::template;

/// Statements that are expensive to plan.
#[rustfmt::skip]
pub(super) static FUNCTIONS: LazyLock<Vec<Function>> = LazyLock::new(|| vec![
    function(template!("enqueue/EnqueueReadyOne"), "enqueue_one"),
    function(template!("claim/PollLanes"), "cached_poll").inlinable(),
    function(template!("claim/ReadPosition"), "cached_position").inlinable(),
    function(template!("claim/ClaimReady"), "cached_claim").per_slot().inlinable(),
    function(template!("claim/ClaimReadyOpen"), "cached_claim_open").per_slot().inlinable(),
    function(template!("attempt/CompleteCompact"), "cached_complete").per_slot().inlinable(),
    function(template!("attempt/CompleteCompactOne"), "cached_complete_one").per_slot().inlinable(),
    function(template!("attempt/CloseAttempts"), "cached_close").per_slot(),
    function(template!("flow/ReadFlow"), "cached_queue_flow").inlinable(),
    function(template!("flow/FindWaiting"), "cached_arrivals").per_slot().inlinable(),
    function(template!("flow/CheckAttempts"), "cached_attempts").inlinable(),
    function(template!("flow/ReadGroups"), "cached_due_groups").inlinable_without_names(),
    function(template!("flow/ReadOrders"), "cached_heads").inlinable_without_names(),
    function(template!("flow/ClaimInPlace"), "cached_claim_in_place").per_slot().inlinable(),
    function(template!("flow/ParkJobs"), "cached_park"),
    function(template!("flow/ReparkJobs"), "cached_repark"),
    function(template!("flow/ServeJobs"), "cached_serve_parked"),
    function(template!("flow/StoreFlow"), "cached_store_flow"),
    function(template!("flow/PollLimited"), "cached_poll_limited").inlinable(),
]);

/// Frequent small transactions. Their functions carry the settings that a transaction block would make, so that
/// each costs one short message.
#[rustfmt::skip]
pub(super) static STANDALONE: LazyLock<Vec<Function>> = LazyLock::new(|| vec![
    function(template!("session/ClaimSingle"), "claim_single").per_slot().inlinable(),
    function(template!("session/CompleteSingle"), "complete_single").per_slot().inlinable(),
    function(template!("session/ResultSingle"), "result_single"),
    function(template!("session/RetrySingle"), "retry_single").per_slot(),
    function(template!("claim/PollOpen"), "poll_open").per_slot().inlinable(),
    function(template!("enqueue/CheckDue"), "check_due").inlinable(),
    function(template!("enqueue/CheckWork"), "check_work").inlinable(),
    function(template!("enqueue/PromoteFrom"), "promote_from").inlinable(),
    function(template!("workflow/CheckWatches"), "check_watches").inlinable(),
    function(template!("worker/CheckRescues"), "check_rescues").inlinable(),
    function(template!("ring/CheckRings"), "check_rings").inlinable(),
]);

/// The remaining steps of frequent transactions. Only [chains](crate::Chain) call their functions.
#[rustfmt::skip]
pub(super) static CHAINED: LazyLock<Vec<Function>> = LazyLock::new(|| vec![
    function(template!("claim/TryLane"), "chained_try_lane").locking().inlinable(),
    function(template!("claim/LockLane"), "chained_lock_lane").locking().inlinable(),
    function(template!("claim/LockLanes"), "chained_lock_lanes").locking().inlinable(),
    function(template!("attempt/Fence"), "chained_fence").locking().inlinable(),
    function(template!("attempt/FenceClaims"), "chained_fence_claims").locking().inlinable(),
    function(template!("workflow/HoldAttempt"), "chained_hold_attempt").locking().inlinable(),
    function(template!("installation/WaitBriefly"), "chained_wait_briefly").inlinable(),
    function(template!("session/CheckWritable"), "chained_check_writable").inlinable(),
    function(template!("claim/ReadOwnXid"), "chained_own_xid").inlinable(),
    function(template!("claim/ReadHistory"), "chained_history").inlinable(),
    function(template!("attempt/LeaveProgress"), "chained_leave_progress"),
    function(template!("attempt/LeaveLogs"), "chained_leave_logs"),
    function(template!("attempt/LeaveDetails"), "chained_leave_details"),
    function(template!("workflow/WritePromise"), "chained_write_promise"),
    function(template!("workflow/WriteSteps"), "chained_write_steps").locking(),
    function(template!("workflow/ReadJournal").part("all"), "chained_journal").inlinable(),
    function(template!("workflow/ReadJournal").part("one"), "chained_journal_entry"),
    function(template!("keys/AwaitProducers"), "chained_await_producers"),
    function(template!("attempt/FindLostClaims"), "chained_lost_claims").inlinable(),
    function(template!("keys/TakeTurn"), "chained_take_turn"),
    function(template!("rates/ReserveRate"), "chained_reserve_rate").inlinable(),
    function(template!("flow/ListIdleGroups"), "chained_idle_groups").inlinable(),
    function(template!("flow/ListOrders"), "chained_order_keys"),
]);

/// Statements that only pass their parameters to a function of the migrations. Their callers handle a missing privilege.
#[rustfmt::skip]
pub(super) static HANDWRITTEN: LazyLock<Vec<Function>> = LazyLock::new(|| vec![
    function(template!("claim/ConfirmClaim"), "confirm_claim").inlinable(),
]);
