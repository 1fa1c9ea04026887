-- Selects the batches that receipts name, one row each, with their arrays unpacked once: a subscript
-- of a stored array would unpack the whole array for every job. The tables come in the order in
-- which prune locks them.
-- If all claims are in one claim slot, as they mostly are, the text names its children, {in_slot}.
--
-- @param $batches bigint[]: the claims.
-- @param $firsts int[], $lasts int[]: the first and the last of each claim's jobs in the other arrays.
-- @param $places int[], $jobs bigint[], $run_leases bigint[]: places are one-based.
select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.n,
         b.lane_seqs || '{}'::bigint[] as lane_seqs, b.job_ids || '{}'::bigint[] as job_ids,
         b.run_leases || '{}'::bigint[] as run_leases, b.attempts || '{}'::smallint[] as attempts,
         a.first, a.last, ($places::int[])[a.first:a.last] as places,
         ($jobs::bigint[])[a.first:a.last] as asked_jobs, ($run_leases::bigint[])[a.first:a.last] as asked_leases,
         t.receipts as closed_together, o.receipts as closed_singly, b.deadline_at, b.worker_id, null::int as carried_to
    from unnest((select $batches::bigint[]), (select $firsts::int[]), (select $lasts::int[])) as a (batch_id, first, last)
   cross join lateral (
     select *
       from {schema}.lease_claim_batches{in_slot} b
      where b.batch_id = a.batch_id
     offset 0) as b
   cross join lateral (
     select array_agg(c.receipts) as receipts
       from {schema}.lease_claim_closure_batches{in_slot} c
      where c.batch_id = b.batch_id
     offset 0) as t
   cross join lateral (
     select array_agg(c.receipt_id) as receipts
       from {schema}.lease_claim_closures{in_slot} c
      where c.claim_slot = b.claim_slot and c.batch_id = b.batch_id
     offset 0) as o
   where {same_history}
