-- Cancels the deferred jobs $jobs that still have the run leases $run_leases, as CancelDeferred.sql does, with an error
-- that names their parents $parents. The lock keeps a parent from being retried meanwhile. Parked jobs are left alone.
--
-- @param $jobs bigint[], $run_leases bigint[], $parents bigint[]
-- @param $errors_kept bigint: of one job.
-- @return job_id bigint, lane_id bigint
with stopped as materialized (
  select a.job_id, d.ctid as place, format('it depends on %s %s, which is %s', p.kind, a.parent, p.outcome) as error
    from unnest($jobs::bigint[], $run_leases::bigint[], $parents::bigint[]) as a (job_id, run_lease, parent)
   cross join lateral (select d.ctid, d.run_lease, d.flow_queue
                         from {deferred_by_id}
                        where d.job_id between a.job_id and a.job_id
                        order by d.job_id limit 1) as d
   cross join lateral (select p.kind, p.outcome from {schema}.promises p
                        where p.job_id = a.parent and p.name = '' and p.outcome <> 'completed'
                          for share) as p
   where d.run_lease = a.run_lease and d.flow_queue is null
),
taken as (
  delete from {schema}.deferred_jobs j where j.ctid = any (array(select s.place from stopped s)) returning j.*
),
written as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
  select r.current_slot, j.attempt, j.max_attempts, r.generation, j.lane_id, nextval({position_seq}), j.job_id, j.run_lease,
         j.attempted_at, statement_timestamp(), statement_timestamp(), j.created_at, 'cancelled', j.kind, j.args,
         j.payload || jsonb_build_object('errors',
           jsonb_path_query_array(j.payload, '$.errors[last - $older to last]', jsonb_build_object('older', $errors_kept::bigint - 2))
           || jsonb_build_array(jsonb_build_object(
                'attempt', j.attempt, 'error', j.error,
                'at', to_char(statement_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')))),
         j.unique_key, j.unique_states
    from (select t.*, s.error from taken t join stopped s using (job_id) order by t.job_id) as j
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state r on true
  returning ready_slot, ready_generation, lane_id, job_id, state
),
{append_written}
select job_id, lane_id from written order by job_id
