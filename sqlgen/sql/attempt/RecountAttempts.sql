-- As SetAttempts.sql, and stores the count as `recounted` in each job's last error, so that the timeline can tell a checkpoint
-- from a manual retry.
--
-- @param $jobs bigint[]
-- @param $attempts bigint[]: those that each has used.
with taken as (
  delete from {schema}.deferred_jobs j
   where j.ctid = any (array(select (select d.ctid from {deferred_by_id}
                                      where d.job_id between a.job_id and a.job_id order by d.job_id limit 1)
                               from unnest($jobs::bigint[]) as a (job_id)))
  returning j.*
)
insert into {schema}.deferred_jobs
       (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind, args, payload,
        unique_key, unique_states)
select j.job_id, j.lane_id, j.run_at, j.created_at, j.attempted_at, j.run_lease, n.used, j.max_attempts, j.state, j.kind, j.args,
       case when jsonb_typeof(j.payload -> 'errors' -> -1) = 'object'
            then jsonb_set(j.payload, array['errors', '-1', 'recounted'], to_jsonb(n.used))
            else j.payload end,
       j.unique_key, j.unique_states
  from taken j
 cross join lateral (select ($attempts::bigint[])[array_position($jobs::bigint[], j.job_id)] as used) as n
