-- The same as FenceAttempt.sql, and the claim must have been made at $5 timestamptz.
{fence_attempt}
                  and b.claimed_at = $5::timestamptz) as locked
