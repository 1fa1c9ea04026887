-- Whether prune carries the row d forward, as core's rules::is_carried. $cutoff is NULL when the floor is off. The result is never
-- NULL, so that it can be negated.
coalesce(d.state = 'failed' and d.finalized_at >= $cutoff, false)
