-- The same as EnqueueReadyOne for several jobs; positions ascend in their order.
--
-- @param $lanes bigint[], $kinds text[], $args jsonb[]
-- @param $max_attempts smallint[]: attempts given.
-- @param $payloads jsonb[]: or NULL.
-- @return job_id bigint, xid bytea: ascending ids are in the order of the jobs.
insert into {schema}.ready_entries
       (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload)
-- The slot is NULL if a lane was deleted, and no partition accepts that: an error, not a lost job.
select case when {has_lanes} then (select current_slot from {schema}.queue_ring_state) end,
       (select generation from {schema}.queue_ring_state),
       j.lane_id, j.kind, j.args, j.max_attempts, j.payload
  from unnest($lanes::bigint[], $kinds::text[], $args::jsonb[], $max_attempts::smallint[], $payloads::jsonb[]) with ordinality
       as j (lane_id, kind, args, max_attempts, payload, place)
 order by j.place
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
