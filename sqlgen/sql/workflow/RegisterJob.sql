-- Gives a handle to the job $1 bigint, which this transaction has enqueued as tracked. $2 bigint: microseconds until its review.
insert into {schema}.promises (job_id, name, kind, secret, check_at)
values ($1, '', 'job', gen_random_uuid(), statement_timestamp() + $2::bigint * interval '1 microsecond')
