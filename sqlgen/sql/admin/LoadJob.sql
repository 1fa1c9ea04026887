-- Loads a whole job from any table (R026-03). For a narrow terminal row whose ready row is gone,
-- max_attempts, run_at and created_at are NULL: the reader reports it. The payload of a job that runs has the progress that its
-- worker stored last.
--
-- Returns one row or none.
--
-- @param $job bigint
-- @return job_id bigint, state text, queue text, priority smallint, enqueue_shard smallint, kind text, attempt smallint
-- @return run_lease bigint, max_attempts smallint, run_at timestamptz, created_at timestamptz, attempted_at timestamptz
-- @return finalized_at timestamptz, args jsonb, payload jsonb, last_error text, worker_id bigint, history_slot int
with {job_place}
select $job::bigint as job_id, p.state, l.queue, l.priority, l.enqueue_shard,
       coalesce(d.kind, w.kind, r.kind) as kind, p.attempt, p.run_lease,
       coalesce(d.max_attempts, w.max_attempts, r.max_attempts) as max_attempts,
       coalesce(d.run_at, w.due_at, w.run_at, r.run_at) as run_at,
       coalesce(d.created_at, w.created_at, r.created_at) as created_at,
       p.attempted_at, p.finalized_at,
       coalesce(d.args, w.args, r.args) as args, b.payload, b.payload #>> '{errors,-1,error}' as last_error,
       (select a.worker_id from attempts a where p.place = 'running' limit 1) as worker_id,
       d.ready_slot as history_slot
  from place p
  join {schema}.queue_lanes l on l.lane_id = p.lane_id
  left join terminal d on p.place = 'terminal'
  left join {schema}.attempt_progress s
    on p.state = 'running' and s.job_id = $job and s.run_lease = p.run_lease
  left join (select d.* {deferred_job}) as w on p.place = 'deferred'
  left join lateral (select r.*
                       from {schema}.ready_entries r
                      where r.ready_slot = p.ready_slot and r.ready_generation = p.ready_generation
                        and r.lane_id = p.lane_id and r.lane_seq = p.lane_seq and d.args is null
                     offset 0) as r on true
 cross join lateral (select case when s.value is not null
                                 then coalesce(r.payload, '{}') || jsonb_build_object('progress', s.value)
                                 when p.place = 'deferred' then w.payload
                                 when d.args is not null then d.payload
                                 else coalesce(d.payload, r.payload) end as payload) as b
