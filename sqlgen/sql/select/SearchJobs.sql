-- Variants of ListJobs.sql, with the first $args_chars characters of each job's args, unless they take over $args_bytes to store.
--
-- @param {ListJobs}, $args_chars bigint, $args_bytes bigint
-- @return {ListJobs}, args_start text
select j.job_id, j.state, j.queue, j.priority, j.enqueue_shard, j.kind, j.attempt, j.run_lease, j.max_attempts,
       j.run_at, j.created_at, j.attempted_at, j.finalized_at, null::jsonb as args, j.payload, j.last_error,
       j.worker_id, j.history_slot, j.has_key, j.reason,
       case when pg_column_size(j.args) <= $args_bytes::bigint then left(j.args::text, $args_chars::bigint::int) end as args_start
  from ({inner}) as j
 order by j.job_id {order}
