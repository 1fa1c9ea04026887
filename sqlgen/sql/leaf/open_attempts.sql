-- Finds the open attempts of the batches in `wanted` and the receipts in `carried`, up to $limit, except the receipts in
-- `extended`.
--
-- Takes the fences of these attempts' claims for the rest of the transaction, if they are free, and never waits for
-- one: a worker that waits has an end to store, and PostgreSQL gives the fence to the waiting session.
-- deferred_jobs is named because ends need that table: while it is locked,
-- nothing is found.
--
-- @return claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint: the place is one-based.
-- @return attempt smallint, max_attempts smallint
-- @return fenced boolean: whether its fence was free.
-- @return _ text: a setting.
partly as materialized (
  select o.*
    from wanted o
   where not (select exists (select from {schema}.lease_claim_closure_batches x
                              where x.claim_slot = o.claim_slot and x.batch_id = o.batch_id
                                and x.receipts @> int8range(o.batch_id, o.batch_id + o.n)))
),
closed as materialized (
  select o.batch_id, range_agg(c.receipts) as receipts
    from partly o
   cross join lateral (
     select unnest(x.receipts) as receipts
       from {schema}.lease_claim_closure_batches x where x.claim_slot = o.claim_slot and x.batch_id = o.batch_id
      union all
     select int8range(x.receipt_id, x.receipt_id, '[]')
       from {schema}.lease_claim_closures x where x.claim_slot = o.claim_slot and x.batch_id = o.batch_id) as c
   group by o.batch_id
)
select found.*, pg_try_advisory_xact_lock({lock_class}, {fence_key}) as fenced, set_config('awa.fenced', 'on', true)
  from (
select o.claim_slot, o.batch_id, o.place, o.job_id, o.run_lease, o.attempt, coalesce(r.max_attempts, 1::smallint) as max_attempts
  from (select o.claim_slot, o.batch_id, u.place, coalesce(u.job_id, u.lane_seq) as job_id,
               coalesce(u.run_lease, o.run_leases[1]) as run_lease, coalesce(u.attempt, o.attempts[1]) as attempt,
               o.ready_slot, o.ready_generation, o.lane_id, u.lane_seq, o.deadline_at
          from partly o
          left join closed c on c.batch_id = o.batch_id
         cross join lateral unnest(o.lane_seqs, o.job_ids, o.run_leases, o.attempts) with ordinality
            as u (lane_seq, job_id, run_lease, attempt, place)
         where (c.receipts @> int8range(o.batch_id, o.batch_id + o.n)) is not true
           and not coalesce(c.receipts, '{}') @> (o.batch_id + u.place - 1)
         union all
        select c.claim_slot, c.batch_id, c.place, c.job_id, c.run_lease, c.attempt,
               c.ready_slot, c.ready_generation, c.lane_id, c.lane_seq, c.deadline_at
          from carried c) as o
  left join lateral (
    select r.max_attempts
      from {schema}.ready_entries r
     where r.ready_slot = o.ready_slot and r.ready_generation = o.ready_generation
       and r.lane_id = o.lane_id and r.lane_seq = o.lane_seq
    offset 0) as r on true
 -- NOT IN is hashed. As a join, it could compare every attempt with every lease.
 where o.batch_id + o.place - 1 not in (select l.receipt_id from extended l)
   and not exists (select from {schema}.deferred_jobs where false)
 order by o.deadline_at, o.batch_id, o.place
 limit (select $limit::bigint)) as found
