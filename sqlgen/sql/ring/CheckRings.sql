-- Measures the open slot of each ring as ObserveLoads.sql does, and computes a digest of everything that ObserveRing.sql and
-- ReadRetention.sql read. Each change to a row gives it a new xmin.
--
-- @return now timestamptz, digest bigint
-- @return open_bytes bigint[]: in the order of core's Ring::ALL.
with rings (place, slot, version, tables) as materialized (
  select 1, current_slot, xmin, array['ready_entries', 'ready_tombstones', 'ready_claim_attempt_batches', 'receipt_completion_batches',
                                      'receipt_completion_tombstones', 'done_entries', 'queue_terminal_count_deltas']
    from {schema}.queue_ring_state
   union all
  select 2, current_slot, xmin, array['leases'] from {schema}.lease_ring_state
   union all
  select 3, current_slot, xmin, array['lease_claim_batches', 'lease_claims', 'lease_claim_closure_batches', 'lease_claim_closures']
    from {schema}.claim_ring_state
   union all
  select 4, current_slot, xmin, array['done_entries', 'queue_terminal_count_deltas'] from {schema}.dead_letter_ring_state
)
select statement_timestamp() as now,
       hashtextextended(array(select r.version from rings r
                               union all select xmin from {schema}.queue_ring_slots
                               union all select xmin from {schema}.lease_ring_slots
                               union all select xmin from {schema}.claim_ring_slots
                               union all select xmin from {schema}.dead_letter_ring_slots
                               union all select xmin from {schema}.retentions
                               union all select xmin from {schema}.completed_retention)::text, 0) as digest,
       array(select (select sum(pg_total_relation_size(format('%I.%I', {schema_name}, t.name || '_' || r.slot)::regclass))::bigint
                       from unnest(r.tables) as t (name))
               from rings r
              order by r.place) as open_bytes
 where {is_read_committed} and (select {is_writable})
