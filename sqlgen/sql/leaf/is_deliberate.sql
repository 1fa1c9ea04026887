-- Whether the registration p is that of a cancelled or unfinished tracked job that somebody has asked to cancel. The latest pending
-- request of a caller to cancel or retry it overrides the record, so the answer doesn't depend on whether a worker has executed it.
-- The sum keeps the planner from walking all requests by their primary key.
(p.secret is not null and coalesce(p.outcome, 'cancelled') = 'cancelled'
 and coalesce((select q.verb = 'cancel' from {schema}.requests q
                where q.job_id = p.job_id and coalesce(q.is_deliberate, q.verb = 'retry')
                order by q.request_id + 0 desc limit 1), p.is_deliberate, false))
