-- Whether the registration p is that of a cancelled or unfinished tracked job that somebody has asked to cancel. The latest pending
-- request to cancel or retry it overrides the record, so the answer doesn't depend on whether a worker has executed that request.
-- The sum keeps the planner from walking all requests by their primary key.
(p.secret is not null and coalesce(p.outcome, 'cancelled') = 'cancelled'
 and coalesce((select q.verb = 'cancel' from {schema}.requests q
                where q.job_id = p.job_id and (q.is_deliberate or q.verb = 'retry')
                order by q.request_id + 0 desc limit 1), p.is_deliberate, false))
