-- As MovePositions, for up to $limit unclaimed jobs at the positions from $first to $last.
--
-- Parameters: from to first last limit
-- Columns, by job: job_id bigint, lane_id bigint, the new lane.
with lanes as materialized (select $from::bigint as lane_id),
{unclaimed},
next as materialized (
  select r.*, pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0) as bytes
    from stretches s
    join spent p on p.ready_slot = s.ready_slot and p.lane_id = s.lane_id
   cross join lateral (
     select r.*
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= greatest(s.lo, $first) and r.lane_seq < least(s.hi, $last::bigint + 1)
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit $limit) as r
   order by r.lane_seq
   limit $limit
),
{move_next}
