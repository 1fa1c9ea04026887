-- Reads the claims that receipts name, from both claim tables. $1 to $6: see leaf/named_batches.sql.
--
-- A carried receipt has the form of a batch whose arrays hold only its own place. The function runs only for a batch that was
-- not found, so other attempts lock no other slot. It misses nothing, because a receipt never returns to a batch.
named_batches as materialized (
  {named_batches}
),
named_claims as not materialized (
  select * from named_batches
   union all
  select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.place,
         array_fill(b.lane_seq, '{1}', array[b.place]), array_fill(b.job_id, '{1}', array[b.place]),
         array_fill(b.run_lease, '{1}', array[b.place]), array_fill(b.attempt, '{1}', array[b.place]),
         e.entry, e.entry, array[b.place], ($5::bigint[])[e.entry:e.entry], ($6::bigint[])[e.entry:e.entry],
         null, null, b.deadline_at, b.worker_id, b.carried_to
    from (select a.*
            from unnest((select $1::bigint[]), (select $2::int[]), (select $3::int[])) as a (batch_id, first, last)
           where a.batch_id not in (select n.batch_id from named_batches n)
          offset 0) as a
   cross join lateral {schema}.carried_receipts(a.batch_id, a.batch_id + 4095) as b
   cross join lateral (select a.first - 1 + array_position(($4::int[])[a.first:a.last], b.place) as entry) as e
   where e.entry is not null and {same_history}
)
