-- Promotes the deferred jobs $jobs that still have the run leases $run_leases, unless they are parked.
--
-- @param $jobs bigint[], $run_leases bigint[]
-- @return job_id bigint, lane_id bigint
with taken as (
  delete from {schema}.deferred_jobs j
   where j.ctid = any (array(select d.ctid
                               from unnest($jobs::bigint[], $run_leases::bigint[]) as a (job_id, run_lease)
                              cross join lateral (select d.ctid, d.run_lease, d.flow_queue
                                                    from {deferred_by_id}
                                                   where d.job_id between a.job_id and a.job_id
                                                   order by d.job_id limit 1) as d
                              where d.run_lease = a.run_lease and d.flow_queue is null))
  returning j.*
)
insert into {schema}.ready_entries
       (ready_slot, ready_generation, lane_id, moved_job_id, run_lease, attempt, max_attempts, run_at,
        created_at, kind, args, payload, unique_key, unique_states)
select s.current_slot, s.generation, j.lane_id, j.job_id, j.run_lease, j.attempt, j.max_attempts,
       least(j.run_at, statement_timestamp()), j.created_at, j.kind, j.args, j.payload, j.unique_key, j.unique_states
  from taken j
  -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
  left join {schema}.queue_ring_state s on true
 order by j.job_id
returning job_id, lane_id
