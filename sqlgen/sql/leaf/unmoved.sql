-- Defines `unmoved`: the ready rows of those jobs in `sought` that never moved. `sought` has at most one row, with the distinct ids
-- (jobs), their bounds (lo, hi) and their number (n).
--
-- Such a job has its id as its position. A lane is probed for the ids, or for its own positions between them if those are fewer, so
-- that many short lanes cost little.
filled as materialized (
  select s.slot
    from {schema}.queue_ring_slots s
   where s.{heap_scan} and exists (select from sought)
     and (select true from {schema}.ready_entries r where r.ready_slot = s.slot and r.{heap_scan} limit 1)
),
near as materialized (
  select f.slot, l.lane_id,
         array(select r.lane_seq
                 from {schema}.ready_entries r
                where r.ready_slot = f.slot and r.lane_id = l.lane_id
                  and r.lane_seq between (select lo from sought) and (select hi from sought)
                order by r.lane_seq
                limit (select n from sought)) as positions
    from filled f
   cross join {schema}.queue_lanes l
   where l.{heap_scan}
),
unmoved as not materialized (
  select r.*
    from near p
   cross join unnest(case when cardinality(p.positions) < (select n from sought) then p.positions
                          else (select jobs from sought) end) as u (lane_seq)
   cross join lateral (select r.job_id, r.kind, r.ready_slot, r.lane_id, r.lane_seq, r.created_at
                         from {schema}.ready_entries r
                        where r.ready_slot = p.slot and r.lane_id = p.lane_id and r.lane_seq = u.lane_seq
                          and r.moved_job_id is null
                        limit 1) as r
   where (u.lane_seq in (select unnest(s.jobs) from sought s)) is true
)
