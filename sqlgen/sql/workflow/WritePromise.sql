-- Stores a promise of a job unless it exists, if the attempt is open. Under the attempt's lock.
--
-- @param $claim_slot int, $receipt bigint, $claimed_at timestamptz, $job bigint: the attempt.
-- @param $name text, $kind text
-- @param $value jsonb: a step's value.
-- @param $timeout_us bigint: microseconds to wait, or NULL.
-- @param $awaits text: the awaited handle, or NULL.
-- @return outcome text: `new`, `exists`, `ended` if the attempt is not open, `mailbox` for a wait on one, or `unknown`.
-- @return awaited text
select {schema}.write_promise($claim_slot, $receipt, $claimed_at, $job, $name, $kind, $value, $timeout_us, $awaits) as outcome, $awaits::text as awaited
 where {is_fenced}
