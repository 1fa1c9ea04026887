-- Takes parked jobs from their lines, and appends them to their lanes with the evidence and the receipts of a claim: one batch
-- for each lane. Waits for a job that another session is deleting, and never skips it: that may roll back, and the line's cursor
-- would have passed it.
--
-- The claim has already counted an attempt for each job. One that is gone gets a receipt of no claim, which counts as closed. All
-- receipts are noted for StoreFlow.sql. The last join is FULL so that PostgreSQL must hash it.
--
-- @param $queue text
-- @param $groups text[], $priorities smallint[], $numbers bigint[]: of each job.
-- @param $spent_to bigint: as in ParkJobs.sql.
-- @param $attempted_at timestamptz: when the attempts begin.
-- @param $deadline_at timestamptz, $worker bigint: either may be NULL.
-- @return receipt_id bigint, {ClaimInPlace}: in the order of the jobs. A job that is gone has only the receipt.
with asked as materialized (
  select *
    from unnest((select $groups::text[]), $priorities::smallint[], $numbers::bigint[]) with ordinality as a (group_name, priority, number, nth)
),
taken as (
  delete from {schema}.deferred_jobs j
   where j.ctid = any (array(select (select r.ctid from {schema}.deferred_jobs r
                                      where r.flow_queue = $queue and r.flow_group = a.group_name and r.flow_priority = a.priority
                                        and r.flow_number between a.number and a.number
                                      order by r.flow_number limit 1)
                               from asked a))
  returning j.*
),
served as materialized (
  select j.*, case when pg_current_xact_id() is not null then nextval({position_seq}) end as lane_seq
    from (select j.*, row_number() over (partition by j.lane_id order by j.flow_number) as place
            from taken j
           order by j.lane_id, j.flow_number
          offset 0) as j
),
parts as materialized (
  select p.*, s.current_slot as ready_slot, s.generation as ready_generation,
         (select current_slot from {schema}.claim_ring_state where {heap_scan}) as claim_slot, {next_batch} as batch_id
    from (select lane_id, {claim_batch}, range_agg(int8range(lane_seq, lane_seq, '[]')) as ranges
            from (select lane_id, lane_seq, job_id, run_lease, attempt from served order by lane_id, lane_seq) as f
           group by lane_id
           order by lane_id) as p
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on s.{heap_scan}
),
appended as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, lane_seq, moved_job_id, run_lease, attempt, max_attempts, run_at, created_at, kind,
          args, payload, unique_key, unique_states)
  select (select min(ready_slot) from parts), (select min(ready_generation) from parts), j.lane_id, j.lane_seq, j.job_id,
         j.run_lease, j.attempt, j.max_attempts, j.due_at, j.created_at, j.kind, j.args, j.payload, j.unique_key, j.unique_states
    from served j
),
evidence as (
  insert into {schema}.ready_claim_attempt_batches
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, p.lane_id, p.first_seq, p.last_seq, p.n, p.batch_id, $attempted_at::timestamptz, $spent_to::bigint, p.ranges
    from parts p
),
receipts as (
  insert into {schema}.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n, lane_seqs, job_ids, run_leases,
          attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, p.lane_id, $attempted_at, $deadline_at::timestamptz, p.n, p.lane_seqs, p.job_ids,
         p.run_leases, p.attempts, $worker::bigint
    from parts p
),
results as materialized (
  select a.nth, coalesce(f.batch_id + f.place - 1, {next_batch}) as receipt_id, f.*
    from asked a
    full join (select s.*, (select p.batch_id from parts p where p.lane_id = s.lane_id) as batch_id from served s offset 0) as f
      on f.flow_number = a.number
)
select f.receipt_id, (select min(claim_slot) from parts) as claim_slot, f.batch_id, f.place, f.job_id, f.run_lease + 1 as run_lease,
       (f.attempt + 1)::smallint as attempt, f.max_attempts, f.due_at as run_at, f.created_at, null::int as traits, f.kind,
       f.args::text as args, f.payload::text as payload
  from (select f.* from results f order by f.nth offset 0) as f
 where (select set_config('awa.served_receipts', array(select r.receipt_id from results r order by r.nth)::text, true)) is not null
