//! Lists the statements that have functions.

use super::{Function, function};

const CLAIM: &str =
    "bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint";
const CLAIMED: &str = "seen text, attempted_at timestamptz, deadline_at timestamptz, bounded boolean, moved boolean, claim_slot int,
      batch_ids bigint[], part int, lane_seq bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
      run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text";

/// Statements that are expensive to plan.
#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    function("EnqueueReadyOne", "cached_enqueue", "bigint, text, jsonb, smallint, jsonb")
        .returning("job_id bigint, xid xid8"),
    function("PollLanes", "cached_poll", "bigint[], text[], bigint[], int[], int[], bigint[], bigint[]")
        .returning("seen text, holding bigint[], paused bigint[]")
        .inlinable(),
    function("ReadPosition", "cached_position", "bigint")
        .returning("\"position\" bigint, slot int, generation bigint, strays bigint, work_mem text, paused boolean, asked boolean")
        .inlinable(),
    function("ClaimReady", "cached_claim", CLAIM)
        .returning(CLAIMED)
        .per_slot()
        .inlinable(),
    function("ClaimReadyOpen", "cached_claim_open", CLAIM)
        .returning(CLAIMED)
        .per_slot()
        .inlinable(),
    function("CompleteCompact", "cached_complete", "bigint[], int[], int[], int[], bigint[], bigint[]")
        .returning("first bigint[], last bigint[]")
        .per_slot()
        .inlinable(),
    function("CompleteCompactOne", "cached_complete_one", "bigint, int, bigint, bigint")
        .returning("first bigint[], last bigint[]")
        .per_slot()
        .inlinable(),
    function("CloseAttempts", "cached_close", "bigint[], int[], int[], int[], bigint[], bigint[], text[], text[], bigint[], bigint, bigint[]")
        .returning("first bigint[], last bigint[]")
        .per_slot(),
    function("ReadFlow", "cached_queue_flow", "text")
        .returning("now timestamptz, \"position\" bigint, paused boolean, asked boolean, settings_epoch bigint, settings_version bigint,
      is_removed boolean, running int, rate int, period_us bigint, burst int, group_by text, group_running int, group_rate int,
      group_period_us bigint, group_burst int, order_by text, fair_by text, allow_unordered boolean,
      revision bigint, epoch bigint, version bigint,
      clock bigint, read_at timestamptz, checked_at bigint, attempts bigint, level bigint, level_at bigint, counter bigint,
      due_from bigint, expires_from bigint, attempts_from bigint, rekey_after bigint, review_from text, sweep_group text,
      sweep_order text, heads bigint")
        .inlinable(),
    function("FindWaiting", "cached_waiting", "text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint")
        .returning("seen text, lanes bigint, epoch bigint, open_segment bigint, strays bigint, left_from bigint, job_id bigint,
      lane_id bigint, ready_slot int, lane_seq bigint, group_name text, order_name text, rejoins boolean")
        .per_slot()
        .inlinable(),
    function("CheckAttempts", "cached_attempts", "text, bigint[], bigint")
        .returning("receipt_id bigint, job_id bigint, group_name text, order_name text, is_open boolean")
        .inlinable(),
    function("ReadGroups", "cached_groups", "text, text[], bigint, bigint, bigint")
        .returning("now timestamptz, group_name text, is_listed boolean, attempts bigint, level bigint, level_at bigint, due bigint,
      turn bigint, expires bigint, servings bigint, lines bigint[], running int, rate int, period_us bigint, burst int,
      paused_until timestamptz"),
    function("ReadOrders", "cached_orders", "text, text[], text[], boolean[]")
        .returning("group_name text, order_name text, head bigint, running bigint, after_number bigint, head_has_left boolean,
      job_id bigint, lane_id bigint, flow_number bigint"),
    function("ClaimInPlace", "cached_claim_in_place", "int[], bigint[], bigint[], bigint, timestamptz, timestamptz, bigint")
        .returning("claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint, attempt smallint,
      max_attempts smallint, run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text")
        .per_slot()
        .inlinable(),
    function("ParkJobs", "cached_park", "text, bigint, int[], bigint[], bigint[], text[], text[], smallint[], bigint[]")
        .returning("jobs bigint"),
    function("ReparkJobs", "cached_repark", "bigint[], bigint[], text[], text[], smallint[], bigint[]")
        .returning("jobs bigint"),
    function("ServeJobs", "cached_serve", "text, text[], smallint[], bigint[], bigint[], bigint, bigint, timestamptz, timestamptz, bigint")
        .returning("found bigint[], group_name text, priority smallint, number bigint, order_name text, claim_slot int, batch_id bigint,
      place bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint, run_at timestamptz,
      created_at timestamptz, traits int, kind text, args text, payload text"),
    function("StoreFlow", "cached_store_flow", "text, bigint, bigint, bigint, bigint, timestamptz, bigint, bigint, bigint, bigint, bigint, bigint, \
         bigint, bigint, text, text, text, text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], \
         bigint[], bigint[], text[], text[], text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], \
         text[], text[], bigint, bigint[], bigint")
        .returning("revision bigint"),
    function("PollLimited", "cached_poll_limited", "bigint[], text[], bigint[], int[], int[], bigint[], bigint[], bigint")
        .returning("seen text, holding bigint[], paused bigint[]")
        .inlinable(),
];

/// Frequent small transactions. Their functions carry the settings that a transaction block would make, so that
/// each costs one short message.
#[rustfmt::skip]
pub(super) const STANDALONE: &[Function] = &[
    function("ClaimSingle", "claim_single", "int, bigint, bigint, boolean, bigint[], bigint[], boolean, bigint, bigint, bigint, bigint")
        .returning("seen text, attempted_at timestamptz, deadline_at timestamptz, bounded boolean, moved boolean, claim_slot int,
      batch_ids bigint[], part int, lane_seq bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
      run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text,
      is_done boolean, locked boolean, asked boolean, \"position\" bigint, xid bigint")
        .per_slot()
        .inlinable(),
    function("CompleteSingle", "complete_single", "int, int, bigint, int, bigint, bigint, timestamptz")
        .returning("is_done boolean")
        .per_slot()
        .inlinable(),
    function("PollOpen", "poll_open", "bigint[], bigint[], bigint, bigint, bigint")
        .returning("seen text, holding bigint[], paused bigint[], \"position\" bigint, slot int, generation bigint, strays bigint, xid bigint")
        .per_slot()
        .inlinable(),
    function("CheckDue", "check_due", "")
        .returning("now timestamptz, due timestamptz, asked boolean")
        .inlinable(),
    function("CheckWork", "check_work", "timestamptz, bigint, boolean")
        .returning("now timestamptz, due timestamptz, requests boolean, wake_ups boolean, reviews boolean")
        .inlinable(),
    function("PromoteFrom", "promote_from", "timestamptz, bigint")
        .returning("job_id bigint, lane_id bigint")
        .inlinable(),
    function("CheckWatches", "check_watches", "bigint[]")
        .returning("is_watched boolean, is_among_others boolean")
        .inlinable(),
    function("CheckRescues", "check_rescues", "bigint")
        .returning("may_be_due boolean")
        .inlinable(),
    function("CheckRings", "check_rings", "")
        .returning("now timestamptz, digest bigint, open_bytes bigint[]")
        .inlinable(),
];

/// The remaining steps of frequent transactions. Only [chains](crate::Chain) call their functions.
#[rustfmt::skip]
pub(super) const CHAINED: &[Function] = &[
    function("TryLane", "chained_try_lane", "bigint")
        .returning("lock_timeout text, durable text, plans text, scans text, locked boolean")
        .locking()
        .inlinable(),
    function("LockLane", "chained_lock_lane", "bigint")
        .locking()
        .inlinable(),
    function("LockLanes", "chained_lock_lanes", "text")
        .returning("lane_id bigint, priority smallint, enqueue_shard smallint")
        .locking()
        .inlinable(),
    function("Fence", "chained_fence", "int[]")
        .locking()
        .inlinable(),
    function("FenceClaims", "chained_fence_claims", "int[], text")
        .locking()
        .inlinable(),
    function("HoldAttempt", "chained_hold_attempt", "int, int")
        .locking()
        .inlinable(),
    function("WaitBriefly", "chained_wait_briefly", "")
        .returning("exact boolean")
        .inlinable(),
    function("CheckWritable", "chained_check_writable", "")
        .inlinable(),
    function("ReadOwnXid", "chained_own_xid", "")
        .returning("xid bigint")
        .inlinable(),
    function("ReadHistory", "chained_history", "boolean")
        .returning("history bigint")
        .inlinable(),
    function("LeaveProgress", "chained_leave_progress", "bigint[], bigint[], text[]")
        .returning("exact boolean"),
    function("LeaveLogs", "chained_leave_logs", "bigint[], bigint[], text[]")
        .returning("exact boolean"),
    function("LeaveDetails", "chained_leave_details", "bigint[], bigint[], text[]")
        .returning("exact boolean"),
    function("WritePromise", "chained_write_promise", "int, bigint, timestamptz, bigint, text, text, jsonb, bigint, text")
        .returning("outcome text, awaited text"),
    function("WriteSteps", "chained_write_steps", "int[], int[], int[], bigint[], bigint[], timestamptz[], bigint[], text[], jsonb[]")
        .returning("job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz, durable text")
        .locking(),
    function("ReadJournal", "chained_journal", "bigint")
        .returning("job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz, settled_at timestamptz")
        .part("all")
        .inlinable(),
    function("ReadJournal", "chained_journal_entry", "bigint, text")
        .returning("job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz")
        .part("one"),
    function("AwaitProducers", "chained_await_producers", "bytea, bigint, bigint")
        .returning("awaited text"),
    function("FindLostClaims", "chained_lost_claims", "bigint[], timestamptz[]")
        .returning("batch_id bigint, claimed_at timestamptz")
        .inlinable(),
    function("TakeTurn", "chained_take_turn", "bytea, bigint, int, bigint, boolean, bigint")
        .returning("taken boolean, newest bigint, durable text"),
];

/// Statements that only pass their parameters to a function of the migrations. Their callers handle a missing privilege.
#[rustfmt::skip]
pub(super) const HANDWRITTEN: &[Function] = &[
    function(
        "ClaimWithinLimit",
        "claim_within_limit",
        "text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, bigint, bigint[], bigint[], timestamptz[], boolean",
    )
    .returning(
        "claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
      run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text,
      seen text, \"position\" bigint, asked boolean, open_segment bigint, strays bigint, left_from bigint, attempted_at timestamptz,
      due_in bigint, is_slack boolean, is_at_rest boolean, is_far_below_limit boolean, has_chores boolean",
    )
    .inlinable(),
    function("ConfirmClaim", "confirm_claim", "bigint, timestamptz")
        .returning("now timestamptz")
        .inlinable(),
];
