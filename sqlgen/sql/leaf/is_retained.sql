-- Whether prune keeps the row d where it is among the dead letters, as core's rules::is_retained. $cutoff is NULL when the floor is
-- off. The result is never NULL, so that it can be negated.
coalesce(d.finalized_at >= $cutoff, false)
