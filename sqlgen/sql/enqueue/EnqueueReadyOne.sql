-- Appends one job to its lane in the open segment, which may be stale. The column's default draws
-- the transaction's id, then the position (docs/internals/claim-protocol.md, section 3).
--
-- The condition on ctid is always true. Where sequential scans are disabled, it saves their penalty, which would trigger JIT compilation.
--
-- @param $lane bigint, $kind text, $args jsonb
-- @param $max_attempts smallint: attempts given.
-- @param $payload jsonb: or NULL.
-- @return {EnqueueReady}
insert into {schema}.ready_entries
       (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload)
select s.current_slot, s.generation, $lane, $kind, $args, $max_attempts, $payload
  from (select) as one
  -- NULL without an open slot, or if the lane was deleted. No partition accepts that: an error, not a lost job.
  left join {schema}.queue_ring_state s
    on s.ctid operator(pg_catalog.>=) '(0,0)' and exists (select from {schema}.queue_lanes l where l.lane_id operator(pg_catalog.=) $lane)
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
