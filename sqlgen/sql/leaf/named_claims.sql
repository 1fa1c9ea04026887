-- Reads the claims that receipts name, from both claim tables. See leaf/named_batches.sql for the parameters.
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
         e.entry, e.entry, array[b.place], ($jobs::bigint[])[e.entry:e.entry], ($run_leases::bigint[])[e.entry:e.entry],
         null, null, b.deadline_at, b.worker_id, b.carried_to
    from (select a.*
            from unnest((select $batches::bigint[]), (select $firsts::int[]), (select $lasts::int[])) as a (batch_id, first, last)
           where a.batch_id not in (select n.batch_id from named_batches n)
          offset 0) as a
   cross join lateral {schema}.carried_receipts(a.batch_id, a.batch_id + 4095) as b
   cross join lateral (select a.first - 1 + array_position(($places::int[])[a.first:a.last], b.place) as entry) as e
   where e.entry is not null and {same_history}
)
