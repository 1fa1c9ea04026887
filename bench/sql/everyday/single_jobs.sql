-- Writes the rows that $1 bigint jobs leave in the open slot if each is enqueued, claimed and completed by itself. They go to
-- the lanes $2 bigint[] at random, and end evenly between $3 and $4 float8 hours ago. Returns the first id.
with positions as materialized (
  select nextval('awa.position_seq') as lane_seq, n from generate_series(1, $1::bigint) as n
),
jobs as materialized (
  select s.current_slot as slot, s.generation, p.lane_seq,
         ($2::bigint[])[1 + abs(hashint8(p.lane_seq) % cardinality($2::bigint[]))] as lane_id,
         now() - interval '1 hour' * ($3::float8 + ($4::float8 - $3::float8) * p.n / $1::bigint) as at
    from positions p cross join awa.queue_ring_state s
),
ready as (
  insert into awa.ready_entries (ready_slot, ready_generation, lane_id, lane_seq, run_at, created_at, kind, args, max_attempts)
  select slot, generation, lane_id, lane_seq, at, at, 'noop', jsonb_build_object('n', lane_seq), 25 from jobs
),
claims as (
  insert into awa.ready_claim_attempt_batches
         (ready_slot, ready_generation, lane_id, n, first_seq, last_seq, batch_id, spent_at, spent_to, ranges)
  select slot, generation, lane_id, 1, lane_seq, lane_seq, nextval('awa.lease_claim_receipt_id_seq'), at, lane_seq - 1,
         int8multirange(int8range(lane_seq, lane_seq, '[]'))
    from jobs
),
completions as (
  insert into awa.receipt_completion_batches
         (ready_slot, ready_generation, claim_slot, lane_id, completed_count, finalized_at, first_seq, last_seq, lane_seqs,
          run_leases, attempts, attempted_at)
  select slot, generation, 0, lane_id, 1, at + interval '50 ms', lane_seq, lane_seq, array[lane_seq], '{1}', '{1}', array[at] from jobs
)
select min(lane_seq) from positions
