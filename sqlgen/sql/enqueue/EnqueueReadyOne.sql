-- Appends one job to its lane in the open segment, which may be stale. The column's default draws
-- the transaction's id, then the position (docs/internals/claim-protocol.md, section 3).
-- $1 bigint: the lane. $2 text: the kind. $3 jsonb: args. $4 smallint: attempts given.
-- $5 jsonb: payload or NULL.
--
-- Columns: job_id bigint; xid bytea.
insert into {schema}.ready_entries
       (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload)
select s.current_slot, s.generation, $1, $2, $3, $4, $5
  from (select) as one
  -- NULL without an open slot, or if the lane was deleted. No partition accepts that: an error, not a lost job.
  left join {schema}.queue_ring_state s on exists (select from {schema}.queue_lanes l where l.lane_id operator(pg_catalog.=) $1)
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
