-- Moves the unclaimed jobs at distinct positions of the lane $from to fresh positions of the lane $to, in the open segment. They keep
-- their order, ids, attempts and times. Their old positions are spent, as by TombstoneReady, and no history is written. Runs under
-- LockLane of the old lane, so that no claim takes a job meanwhile (law 10). The new lane needs no lock: producers append to it, too.
--
-- Parameters: from to positions
-- Columns, by job: job_id bigint, lane_id bigint, the new lane.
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
{move_next}
