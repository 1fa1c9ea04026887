-- Finds lanes that hold an unclaimed visible row above their window's low bound. Reads only.
--
-- @param {polled_lanes}
-- @return seen text: the statement's snapshot.
-- @return holding bigint[], paused bigint[]: lanes, ascending. Those of paused or limited queues are not searched.
with {ready_first},
paused as materialized (
  select array(select l.lane_id
                 from {held_queues} as p
                cross join lateral (
                  select l.lane_id
                    from {schema}.queue_lanes l
                   where (p.queue = '' or l.queue = p.queue) and l.lane_id = any ((select $lanes::bigint[])::bigint[])
                  offset 0) as l
                group by l.lane_id
                order by l.lane_id) as lanes
),
{polled_lanes}
select pg_current_snapshot()::text as seen,
       array({holding_lanes}
              order by s.lane_id) as holding,
       (select p.lanes from paused p) as paused
