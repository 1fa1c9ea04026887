-- Takes the first jobs of some lines of parked jobs, and appends them to their lanes with the evidence and the receipts of a
-- claim: one batch for each lane. Waits for a job that another session is deleting, and never skips it: that may roll back,
-- and the line's cursor would have passed it.
--
-- @param {CountLines}
-- @param $bytes_max bigint: bytes at most.
-- @param $spent_to bigint: as in ParkJobs.sql.
-- @param $attempted_at timestamptz: when the attempts begin.
-- @param $deadline_at timestamptz, $worker bigint: either may be NULL.
-- @return found bigint[]: the one-based line of each job that was found. It is NULL in all rows but one: those are the jobs, in no
--   promised order.
-- @return group_name text, priority smallint, number bigint, order_name text, {ClaimInPlace}
with found as materialized (
  select a.line, r.*, row_number() over (partition by a.line order by r.flow_number) as nth
    from unnest((select $groups::text[]), $priorities::smallint[], $cursors::bigint[], $limits::bigint[]) with ordinality
         as a (group_name, priority, after_number, jobs, line)
   cross join lateral (
     select r.ctid as place, r.flow_number, {weight} as bytes
       from {schema}.deferred_jobs r
      where r.flow_queue = $queue and r.flow_group = a.group_name and r.flow_priority = a.priority and r.flow_number > a.after_number
      order by r.flow_number
      limit a.jobs) as r
),
taken as (
  delete from {schema}.deferred_jobs j
   where j.ctid = any (array(select f.place
                               from (select f.place, f.bytes,
                                            sum(f.bytes) over (order by f.nth, f.line rows unbounded preceding) as bytes_so_far
                                       from found f) as f
                              where f.bytes_so_far <= $bytes_max::bigint or f.bytes_so_far = f.bytes))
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
)
select array(select f.line from found f) as found, null::text as group_name, null::smallint as priority, null::bigint as number,
       null::text as order_name, null::int as claim_slot, null::bigint as batch_id, null::bigint as place, null::bigint as job_id,
       null::bigint as run_lease, null::smallint as attempt, null::smallint as max_attempts, null::timestamptz as run_at,
       null::timestamptz as created_at, null::int as traits, null::text as kind, null::text as args, null::text as payload
 union all
select null, f.flow_group, f.flow_priority, f.flow_number, f.flow_order, (select min(claim_slot) from parts),
       (select p.batch_id from parts p where p.lane_id = f.lane_id), f.place, f.job_id, f.run_lease + 1, (f.attempt + 1)::smallint,
       f.max_attempts, f.due_at, f.created_at, {traits}, f.kind, f.args::text, f.payload::text
  from served f
