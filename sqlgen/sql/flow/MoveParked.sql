-- Appends parked jobs to other lanes, in the order of their arrival. A head goes before its successors, although one that has
-- replaced another has a higher number. A job that is behind a head of the same queue stays there.
--
-- @param $jobs bigint[]
-- @param $lanes bigint[]: their new lanes.
-- @return job_id bigint, lane_id bigint: by job; also for a job that is parked in its new lane already.
with {unparked},
moved as materialized (
  select j.*, l.lane_id as to_lane, j.flow_priority is null and l.queue = j.flow_queue as stays
    from taken j
    left join lateral (select l.* from {schema}.queue_lanes l
                        where l.lane_id = ($lanes::bigint[])[array_position($jobs::bigint[], j.job_id)] offset 0) as l on true
),
kept as (
  insert into {schema}.deferred_jobs
         (job_id, lane_id, run_at, created_at, run_lease, attempt, max_attempts, kind, args, payload, unique_key, unique_states,
          due_at, flow_number, flow_queue, flow_group, flow_order)
  select j.job_id, j.to_lane, j.run_at, j.created_at, j.run_lease, j.attempt, j.max_attempts, j.kind, j.args, j.payload,
         j.unique_key, j.unique_states, j.due_at, j.flow_number, j.flow_queue, j.flow_group, j.flow_order
    from moved j
   where j.stays
),
appended as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, moved_job_id, run_lease, attempt, max_attempts, run_at, created_at, kind, args,
          payload, unique_key, unique_states)
  select s.current_slot, s.generation, j.to_lane, j.job_id, j.run_lease, j.attempt,
         j.max_attempts, j.due_at, j.created_at, j.kind, j.args, j.payload, j.unique_key, j.unique_states
    from moved j
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
   where j.stays is not true
   order by case when j.flow_priority is not null and j.flow_order is not null
                 then min(j.flow_number) over (partition by j.flow_queue, j.flow_group, j.flow_order) else j.flow_number end,
            j.flow_priority is null
)
select job_id, to_lane as lane_id from moved
 union all
select a.job_id, a.lane_id
  from unnest($jobs::bigint[], $lanes::bigint[]) as a (job_id, lane_id)
 where (select d.flow_queue is not null and d.lane_id = a.lane_id from {deferred_by_id}
         where d.job_id between a.job_id and a.job_id order by d.job_id limit 1)
 order by job_id
