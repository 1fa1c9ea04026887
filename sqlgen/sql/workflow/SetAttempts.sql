-- Sets how many attempts the jobs $jobs have used, to $attempts. This transaction has deferred them, or else ended them.
-- The rows are deleted and written again, as in ChangeDeferred.sql.
--
-- @param $jobs bigint[], $attempts bigint[]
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
select j.job_id, j.lane_id, j.run_at, j.created_at, j.attempted_at, j.run_lease, ($attempts::bigint[])[array_position($jobs::bigint[], j.job_id)],
       j.max_attempts, j.state, j.kind, j.args, j.payload, j.unique_key, j.unique_states
  from taken j
