-- {role_comment} may do maintenance, as a worker does unless it is told not to: promote, rotate, prune, roll up, count anew.
-- Where sessions of other roles are in the database, give it pg_read_all_stats, too, which takes a superuser: it sees
-- then how old their transactions are. Without it, it takes each for one that pins the horizon, and rollups wait.
grant insert, update on {schema}.leadership to {role};
grant update on {schema}.deferred_jobs to {role};
grant insert on {schema}.lease_claims to {role};
grant update on {schema}.queue_ring_state, {schema}.lease_ring_state, {schema}.claim_ring_state,
  {schema}.dead_letter_ring_state to {role};
grant update on {schema}.queue_ring_slots, {schema}.lease_ring_slots, {schema}.claim_ring_slots,
  {schema}.dead_letter_ring_slots to {role};
grant insert, update, delete on {schema}.queue_terminal_live_counts, {schema}.completion_summaries to {role};
grant insert, update on {schema}.queue_terminal_rollups to {role};
grant update on {schema}.terminal_count_trust to {role};
grant insert, update, delete on {schema}.prune_yields to {role};
grant insert, update on {schema}.truncations to {role};
grant update on sequence {schema}.truncations_seq to {role};
grant execute on function {schema}.fail_older_dumps(), {schema}.is_period_row(bytea, timestamptz) to {role};
-- Sequences that went back, as in a switchover by logical replication, are moved forwards.
grant update on sequence {schema}.position_seq, {schema}.lease_claim_receipt_id_seq, {schema}.queue_lanes_lane_id_seq,
  {schema}.requests_request_id_seq to {role};
do {quote}
declare
  part regclass;
begin
  for part in
    -- Slots' tables and, since locking one takes a right to it, the rings' own.
    select distinct c.oid::regclass
      from pg_catalog.pg_inherits i
      join pg_catalog.pg_class c on c.oid in (i.inhrelid, i.inhparent)
     where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
       and c.relkind in ('r', 'p')
  loop
    execute pg_catalog.format('grant truncate on %s to %I', part, {role_name});
  end loop;
  -- Completed jobs that are kept are moved out of their slot.
  for part in
    select p.relid
      from (values ('receipt_completion_batches'), ('receipt_completion_tombstones')) as t (ring)
     cross join lateral pg_catalog.pg_partition_tree(
       pg_catalog.to_regclass(pg_catalog.format('%I.%I', {schema_name}, t.ring))) as p
  loop
    execute pg_catalog.format('grant delete on %s to %I', part, {role_name});
  end loop;
end
{quote};
