-- Stores worker deaths in the payloads of jobs that CloseAttempts.sql has deferred in this transaction, which also made
-- their payloads objects. Jobs that failed or were cancelled instead are left alone.
--
-- The row is deleted and inserted again, because workers have no UPDATE privilege. Adding 0 keeps the join from using an index.
--
-- @param $jobs bigint[], $run_leases bigint[]
-- @param $total bigint[], $blamed bigint[], $unexplained bigint[]: all deaths of each job, and those of each sort.
-- @param $suspect boolean[]
-- @return exact boolean
with taken as (
  delete from {schema}.deferred_jobs j
   using unnest($jobs::bigint[], $run_leases::bigint[], $total::bigint[], $blamed::bigint[], $unexplained::bigint[], $suspect::boolean[])
         as d (job_id, run_lease, total, blamed, unexplained, suspect)
   where j.ctid = any (array(select (select d.ctid from {deferred_by_id}
                                      where d.job_id between a.job_id and a.job_id order by d.job_id limit 1)
                               from unnest($jobs) as a (job_id)))
     and j.job_id + 0 = d.job_id and j.run_lease = d.run_lease
  returning j.*, jsonb_build_object('total', d.total, 'blamed', d.blamed, 'unexplained', d.unexplained,
                                    'suspect', d.suspect) as deaths
),
recorded as (
  insert into {schema}.deferred_jobs
         (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind, args, payload,
          unique_key, unique_states)
  select j.job_id, j.lane_id, j.run_at, j.created_at, j.attempted_at, j.run_lease, j.attempt, j.max_attempts, j.state,
         j.kind, j.args, j.payload || jsonb_build_object('deaths', j.deaths), j.unique_key, j.unique_states
    from taken j
)
select true as exact
