-- The tables, partitions and sequences that the applied migrations have created, but that no longer exist. It omits the partitions of
-- a missing table. It returns nothing for a schema that is newer than this build, because later migrations may drop relations.
with tables (version, names) as (values
  (26, '{position_seq, lease_claim_receipt_id_seq, queues, queue_lanes, queue_ring_state, queue_ring_slots, lease_ring_state,
         lease_ring_slots, claim_ring_state, claim_ring_slots, ready_entries, ready_tombstones, ready_claim_attempt_batches,
         done_entries, receipt_completion_batches, receipt_completion_tombstones, queue_terminal_count_deltas, lease_claim_batches,
         lease_claims, lease_claim_closure_batches, lease_claim_closures, leases, attempt_state, deferred_jobs,
         queue_terminal_live_counts, queue_terminal_rollups, terminal_count_trust}'::text[]),
  (33, '{open_segment_seq, strays_seq}'),
  (34, '{leadership}'),
  (38, '{workers}'),
  (39, '{pauses, cancel_requests, attempt_progress, job_keys, dead_letter_queues, dead_letter_ring_state, dead_letter_ring_slots}'),
  (41, '{schedules}'),
  (42, '{requests, request_outcomes}'),
  (43, '{time_reports}'),
  (44, '{schema_home}'),
  (45, '{retentions}'),
  (46, '{prune_yields, truncations, truncations_seq}'),
  (47, '{history_marker, notify_seq}'),
  (49, '{activations}'),
  (50, '{promises, needs, watches, wake_ups, failure_hooks}'),
  (51, '{removed_queues}'),
  (52, '{queue_limits, group_limits, group_pauses, flow_queues, flow_groups, flow_orders, flow_attempts}'),
  (53, '{activity_samples}'),
  (54, '{notification_settings}'),
  (55, '{completion_summaries}'),
  (58, '{completed_retention}'),
  (60, '{queue_restored_counts}'),
  (61, '{open_retries}'),
  (63, '{declared_limits}'),
  (64, '{halted_keys, named_rates, rate_buckets, messages}')
),
partitions (version, first_slot, last_slot, parents) as (values
  (26, 0, 15, '{ready_entries, ready_tombstones, ready_claim_attempt_batches, receipt_completion_batches,
                receipt_completion_tombstones, done_entries, queue_terminal_count_deltas}'::text[]),
  (26, 0, 7, '{leases, lease_claim_batches, lease_claims, lease_claim_closure_batches, lease_claim_closures}'),
  (39, 100, 107, '{done_entries, queue_terminal_count_deltas}')
),
present as materialized (
  select c.relname::text as name from pg_catalog.pg_class c where c.relnamespace = pg_catalog.to_regnamespace({schema_literal})
),
expected as (
  select t.version, n.name from tables t, pg_catalog.unnest(t.names) as n (name)
   union all
  select p.version, n.name || '_' || s.slot
    from partitions p, pg_catalog.unnest(p.parents) as n (name), pg_catalog.generate_series(p.first_slot, p.last_slot) as s (slot)
   where n.name in (select name from present)
)
select e.name
  from expected e
 -- Other tools have a table of this name too, but without a checksum.
 where e.version <= (select pg_catalog.max(m.version) from {schema}.schema_migrations m where m.checksum is not null
                     having pg_catalog.max(m.version) <= {latest})
   and e.name not in (select name from present)
 order by e.name collate "C"
