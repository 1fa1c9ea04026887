-- Cancels unclaimed jobs: spends their positions, by one row of evidence, and writes their wide cancelled rows into the
-- ready rows' segment, with their deltas (R026-18). Leaves out positions that evidence covers already.
-- Runs under LockLane, so that no claim takes a job meanwhile (law 10). Claims wait for it, so it stops where 16 MB of args
-- and payloads are stored, after the first job at the earliest.
--
-- @param $lane bigint, $positions bigint[]
-- @return job_id bigint, lane_id bigint: by job.
with named as materialized (
  select r.*, pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0) as bytes
    from (select distinct unnest($positions::bigint[]) as lane_seq) as n
   cross join lateral (select r.*
                         from {schema}.ready_entries_{slot} r
                        where r.lane_id = $lane and r.lane_seq = n.lane_seq
                       offset 0) as r
), evidence as materialized (
  select coalesce(range_agg(e.range), '{}') as positions
    from (select unnest(e.ranges) as range
            from {schema}.ready_claim_attempt_batches_{slot} e
           where e.lane_id = $lane and e.last_seq >= (select min(lane_seq) from named)
             and e.first_seq <= (select max(lane_seq) from named)
             and e.ranges && (select range_agg(int8range(lane_seq, lane_seq, '[]')) from named)) as e
), spent as materialized (
  select n.*
    from (select n.*, sum(n.bytes) over (order by n.lane_seq rows unbounded preceding) as bytes_so_far
            from named n
           where not (select positions from evidence) @> n.lane_seq) as n
   where n.bytes_so_far <= 16777216 or n.bytes_so_far = n.bytes
), tombstoned as (
  insert into {schema}.ready_tombstones_{slot}
         (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select r.ready_slot, r.ready_generation, r.lane_id, r.lane_seq, r.job_id, statement_timestamp() from spent r
), covered as (
  insert into {schema}.ready_claim_attempt_batches_{slot}
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, ranges)
  select r.ready_slot, 0, r.ready_generation, r.lane_id, min(r.lane_seq), max(r.lane_seq), statement_timestamp(),
         range_agg(int8range(r.lane_seq, r.lane_seq, '[]'))
    from spent r
   group by r.ready_slot, r.ready_generation, r.lane_id
), written as (
  insert into {schema}.done_entries_{slot}
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
  select r.ready_slot, r.attempt, r.max_attempts, r.ready_generation, r.lane_id, r.lane_seq, r.job_id, r.run_lease,
         statement_timestamp(), r.run_at, r.created_at, 'cancelled', r.kind, r.args, r.payload, r.unique_key,
         r.unique_states
    from spent r
  returning ready_slot, ready_generation, lane_id, job_id, state
), appended as (
  insert into {schema}.queue_terminal_count_deltas_{slot}
         (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
  select d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, count(*), d.state
    from written d
   group by d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, d.state
)
select job_id, lane_id from written order by job_id
