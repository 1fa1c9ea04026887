-- Moves the unclaimed jobs at distinct positions of the lane $from to fresh positions of the lane $to, in the open segment. They keep
-- their order, ids, attempts and times. Their old positions are spent, as by TombstoneReady, and no history is written. Runs under
-- LockLane of the old lane, so that no claim takes a job meanwhile (law 10). The new lane needs no lock: producers append to it, too.
--
-- @param $from bigint, $to bigint, $positions bigint[]
-- @return job_id bigint, lane_id bigint: by job, with the new lane.
with span as materialized (
  select min(p.lane_seq) as lo, max(p.lane_seq) as hi from unnest($positions::bigint[]) as p (lane_seq)
),
-- The slots that may have some of the rows. It comes first because it locks the ready children, which prune locks first.
near as materialized (
  select s.slot
    from {schema}.queue_ring_slots s
   where s.{heap_scan}
     and (select true
            from {schema}.ready_entries r
           where r.ready_slot = s.slot and r.lane_id = $from::bigint
             and r.lane_seq between (select lo from span) and (select hi from span)
           order by r.lane_seq
           limit 1)
),
spent as materialized (
  select n.slot,
         (select coalesce(range_agg(e.range), '{}')
            from (select unnest(e.ranges) as range
                    from {schema}.ready_claim_attempt_batches e
                   where e.ready_slot = n.slot and e.lane_id = $from
                     and e.last_seq >= (select lo from span) and e.first_seq <= (select hi from span)
                  offset 0) as e) as positions
    from near n
),
next as materialized (
  select r.*, pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0) as bytes
    from spent s
   cross join lateral (select p.lane_seq from unnest($positions::bigint[]) as p (lane_seq) where not s.positions @> p.lane_seq offset 0) as p
   cross join lateral (select r.*
                         from {schema}.ready_entries r
                        where r.ready_slot = s.slot and r.lane_id = $from and r.lane_seq = p.lane_seq
                       offset 0) as r
),
-- At most 16 MB of stored args and payloads, but always the first row.
taken as materialized (
  select n.*
    from (select n.*, sum(n.bytes) over (order by n.lane_seq rows unbounded preceding) as bytes_so_far from next n) as n
   where n.bytes_so_far <= 16777216 or n.bytes_so_far = n.bytes
),
tombstoned as (
  insert into {schema}.ready_tombstones (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select t.ready_slot, t.ready_generation, t.lane_id, t.lane_seq, t.job_id, statement_timestamp() from taken t
),
covered as (
  insert into {schema}.ready_claim_attempt_batches
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, ranges)
  select t.ready_slot, 0, t.ready_generation, t.lane_id, min(t.lane_seq), max(t.lane_seq), statement_timestamp(),
         range_agg(int8range(t.lane_seq, t.lane_seq, '[]'))
    from taken t
   group by t.ready_slot, t.ready_generation, t.lane_id
),
appended as (
  insert into {schema}.ready_entries
         (ready_slot, max_attempts, attempt, ready_generation, lane_id, moved_job_id, run_lease, run_at,
          created_at, kind, args, payload, unique_key, unique_states, rejoins)
  select s.current_slot, t.max_attempts, t.attempt, s.generation, $to, t.job_id, t.run_lease, t.run_at, t.created_at,
         t.kind, t.args, t.payload, t.unique_key, t.unique_states, t.rejoins
    from taken t
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
   order by t.lane_seq
  returning job_id, lane_id
)
select job_id, lane_id from appended order by job_id
