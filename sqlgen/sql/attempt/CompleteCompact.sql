-- Closes attempts as successes on the compact path (R026-04, R026-05, R026-07, R026-27), under their
-- fences: one row of history for each segment, lane and claim slot, one closure for each claim.
-- Attempts that are not proved to be open, have a materialised lease or were carried are left to the general path.
--
-- Workers mostly return a whole claim, or a run of one. Such a claim is proved as a whole, by
-- comparing arrays, and its arrays are stored as they are; only attempts of other claims are
-- checked one by one.
--
-- @param {named_batches}: places ascend within a claim, each once.
-- @return first bigint[], last bigint[]: runs of receipts that were closed, in no promised order; NULL for none.
with named_claims as materialized (
  {named_batches}
     and {is_fenced}
),
{progressed},
whole as materialized (
  select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at,
         cardinality(b.places) as n, b.lane_seqs[p.first:p.last] as lane_seqs,
         case when b.job_ids <> '{}' then b.job_ids[p.first:p.last] end as job_ids,
         case when cardinality(b.run_leases) = 1 then b.run_leases else b.run_leases[p.first:p.last] end as run_leases,
         case when cardinality(b.attempts) = 1 then b.attempts else b.attempts[p.first:p.last] end as attempts,
         int8multirange(p.receipts) as receipts
    from named_claims b
   cross join lateral (select b.places[1] as first, b.places[cardinality(b.places)] as last) as e
   cross join lateral (select e.first, e.last, int8range(b.batch_id + e.first - 1, b.batch_id + e.last) as receipts
                        where e.first >= 1 and e.last <= b.n and e.last - e.first + 1 = cardinality(b.places)) as p
   where b.asked_jobs = (case when b.job_ids = '{}' then b.lane_seqs else b.job_ids end)[p.first:p.last]
     and case when cardinality(b.run_leases) = 1 then b.run_leases[1] = all (b.asked_leases)
              else b.asked_leases = b.run_leases[p.first:p.last] end
     and b.closed_singly is null
     and (p.receipts && any (b.closed_together)) is not true
     and not exists (select from progressed where leased)
),
others as materialized (
  select o.claim_slot, o.batch_id, o.ready_slot, o.ready_generation, o.lane_id, o.claimed_at,
         count(*)::int as n, array_agg(o.lane_seq) as lane_seqs, array_agg(o.job_id) as job_ids,
         array_agg(o.run_lease) as run_leases, array_agg(o.attempt) as attempts,
         range_agg(int8range(o.batch_id + o.place - 1, o.batch_id + o.place)) as receipts
    from (select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, j.place,
                 b.lane_seqs[j.place] as lane_seq, j.job_id, j.run_lease, coalesce(b.attempts[j.place], b.attempts[1]) as attempt
{proved}
             and b.batch_id not in (select w.batch_id from whole w)
             and (j.job_id, j.run_lease) not in (select p.job_id, p.run_lease from progressed p where p.leased)
           order by b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, j.place) as o
   group by o.claim_slot, o.batch_id, o.ready_slot, o.ready_generation, o.lane_id, o.claimed_at
),
closing as materialized (
  select * from whole
   union all
  select * from others
),
successes as (
  insert into {schema}.receipt_completion_batches
         (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
          last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
  select g.ready_slot, g.ready_generation, g.lane_id, g.claim_slot, cardinality(g.lane_seqs), statement_timestamp(),
         g.first_seq, g.last_seq, g.lane_seqs, nullif(g.job_ids, g.lane_seqs),
         case when g.run_leases[1] = all (g.run_leases) then g.run_leases[1:1] else g.run_leases end,
         case when g.attempts[1] = all (g.attempts) then g.attempts[1:1] else g.attempts end,
         case when g.attempted_at[1] = all (g.attempted_at) then g.attempted_at[1:1] else g.attempted_at end
    from (select c.ready_slot, c.ready_generation, c.lane_id, c.claim_slot,
                 min(c.lane_seqs[1]) as first_seq, max(c.lane_seqs[c.n]) as last_seq,
                 {schema}.concat(c.lane_seqs) as lane_seqs,
                 {schema}.concat(coalesce(c.job_ids, c.lane_seqs)) as job_ids,
                 {schema}.concat(case when cardinality(c.run_leases) = c.n then c.run_leases
                                      else array_fill(c.run_leases[1], array[c.n]) end) as run_leases,
                 {schema}.concat(case when cardinality(c.attempts) = c.n then c.attempts
                                      else array_fill(c.attempts[1], array[c.n]) end) as attempts,
                 {schema}.concat(array_fill(c.claimed_at, array[c.n])) as attempted_at
            from (select * from closing order by ready_slot, ready_generation, lane_id, claim_slot, batch_id) as c
           group by c.ready_slot, c.ready_generation, c.lane_id, c.claim_slot) as g
),
closures as (
  insert into {schema}.lease_claim_closure_batches{in_slot}
         (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
  select claim_slot, batch_id, ready_slot, ready_generation, n, receipts from closing
),
forgotten as (
  delete from {schema}.attempt_state s
   using progressed p, closing c
   where p.job_id = any (coalesce(c.job_ids, c.lane_seqs))
     and s.job_id = p.job_id and s.run_lease = p.run_lease
)
select array_agg(lower(r)) as first, array_agg(upper(r) - 1) as last
  from closing c
 cross join lateral unnest(c.receipts) as r
