-- Gives a handle to the job $job, which this transaction has enqueued as tracked.
--
-- @param $job bigint
-- @param $review_us bigint: microseconds until its review.
insert into {schema}.promises (job_id, name, kind, secret, check_at)
values ($job, '', 'job', gen_random_uuid(), statement_timestamp() + $review_us::bigint * interval '1 microsecond')
