-- The same as FenceAttempt.sql, and the claim must have been made at $claimed_at.
--
-- @param {FenceAttempt}, $claimed_at timestamptz
-- @return {FenceAttempt}
{fence_attempt}
                  and b.claimed_at = $claimed_at::timestamptz) as locked
