-- The same as EnqueueReadyOne for several jobs; positions ascend in their order.
-- $lanes bigint[]: lanes. $kinds text[]: kinds. $args jsonb[]: args. $max_attempts smallint[]: attempts given.
-- $payloads jsonb[]: payloads or NULL.
--
-- Columns: job_id bigint; ascending is the order of the jobs. xid bytea.
-- Parameters: lanes kinds args max_attempts payloads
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
