-- Lists scheduled or retryable jobs by due time and id, after ($after_due, $after_job). It reads each lane's index in order.
--
-- @param {SearchJobs}, $after_due timestamptz, $after_job bigint
-- @return {SearchJobs}
select r.job_id, r.state, r.queue, r.priority, r.enqueue_shard, r.kind, r.attempt, r.run_lease, r.max_attempts,
       r.run_at, r.created_at, r.attempted_at, null::timestamptz as finalized_at, null::jsonb as args, null::jsonb as payload,
       coalesce(r.payload #>> '{errors,-1,detail}', r.payload #>> '{errors,-1,error}') as last_error, null::bigint as worker_id, null::int as history_slot,
       {has_key} as has_key, {reason} as reason,
       case when pg_column_size(r.args) <= $args_bytes::bigint then left(r.args::text, $args_chars::bigint::int) end as args_start
  from (select r.*, l.queue, l.priority, l.enqueue_shard
          from {schema}.queue_lanes l
         cross join lateral (
           select r.*
             from {schema}.deferred_jobs r
            where r.lane_id > 0 and r.lane_id = l.lane_id and r.run_at < {parked_at}
              and (r.run_at, r.job_id) > (coalesce($after_due::timestamptz, '-infinity'), $after_job::bigint)
              and case when r.job_id <= $low::bigint or r.job_id >= $high::bigint then false else {fits_deferred} end
            order by r.run_at, r.job_id
            limit (select $limit::bigint)) as r
         where $queue::text is null or l.queue = $queue
         order by r.run_at, r.job_id
         limit $limit) as r
 order by r.run_at, r.job_id
