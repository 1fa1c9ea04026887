-- Enqueues jobs, and gives them their unique keys. `placed` has the new jobs with their places, from 1; `held` must be read, or
-- the keys are not given.
--
-- @param {EnqueueReady}
-- @param $run_at timestamptz[]: when they are due; NULL for now.
-- @param $keys bytea[]: their keys, or NULL.
-- @param $untils text[]: until what they hold them.
-- @param $periods_us bigint[]: if that is a time, the length of a period in microseconds; NULL for ever.
jobs as materialized (
  select j.*, row_number() over (partition by j.run_at is null order by j.place) as number,
         array_position({key_states}, j.until) as states
    from unnest($lanes::bigint[], $kinds::text[], $args::jsonb[], $max_attempts::smallint[], $payloads::jsonb[], $run_at::timestamptz[], $keys::bytea[],
                $untils::text[], $periods_us::bigint[]) with ordinality
         as j (lane_id, kind, args, max_attempts, payload, run_at, key, until, period, place)
),
ready as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload, unique_key, unique_states)
  -- The slot is NULL if a lane was deleted, and no partition accepts that: an error, not a lost job.
  select case when {has_lanes} then (select current_slot from {schema}.queue_ring_state) end,
         (select generation from {schema}.queue_ring_state),
         j.lane_id, j.kind, j.args, j.max_attempts, j.payload, case when j.states is not null then j.key end, j.states
    from jobs j
   where j.run_at is null
   order by j.place
  returning job_id
),
deferred as (
  insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload, unique_key, unique_states)
  select case when {has_lanes} then j.lane_id end, j.run_at, j.kind, j.args, j.max_attempts, j.payload,
         case when j.states is not null then j.key end, j.states
    from jobs j
   where j.run_at is not null
   order by j.place
  returning job_id
),
given as materialized (
  select n.*, row_number() over (partition by n.is_ready order by n.job_id) as number
    from (select r.job_id, true as is_ready from ready r
           union all
          select d.job_id, false from deferred d) as n
),
placed as materialized (
  select j.place, j.lane_id, j.key, j.until, j.period, g.job_id
    from jobs j
    join given g on g.is_ready = (j.run_at is null) and g.number = j.number
),
held as materialized (
  select {schema}.hold_keys(array_agg(p.key), array_agg(p.job_id), array_agg(p.lane_id), array_agg(p.until),
                            array_agg(p.period)) as keys
    from placed p
   where p.key is not null
)
