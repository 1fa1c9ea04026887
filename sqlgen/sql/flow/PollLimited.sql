-- Finds out which limited queues a claim would have work in. Reads only.
--
-- @param {polled_lanes}: all their lanes.
-- @param $ahead_us bigint: how many microseconds ahead a group counts as due.
-- @return {PollLanes}: for work other than unclaimed jobs, a queue's lowest lane counts as holding.
with {ready_first},
polled as materialized (
  select l.queue, array_agg(a.lane_id) as lanes, min(a.lane_id) as lane_id,
         exists (select from {schema}.pauses p
                  where p.until > statement_timestamp() and p.queue in ('', l.queue) and p.{heap_scan}) as is_paused
    from unnest((select $lanes::bigint[])) as a (lane_id)
   cross join lateral (select l.queue from {schema}.queue_lanes l where l.lane_id = a.lane_id offset 0) as l
   group by l.queue
),
paused as materialized (select array(select unnest(n.lanes) from polled n where n.is_paused order by 1) as lanes),
{polled_lanes}
select pg_current_snapshot()::text as seen,
       array({holding_lanes}
              union
             select n.lane_id
               from polled n
              where not n.is_paused
                and not exists (
                  select from {schema}.queue_limits q
                   cross join lateral (
                     select f.*, f.clock + (extract(epoch from statement_timestamp() - f.read_at) * 1000000)::bigint as now
                       from {schema}.flow_queues f where f.queue = q.queue order by f.revision desc limit 1) as f
                   where q.queue = n.queue collate "C" and not q.is_removed and (f.epoch, f.version) = (q.epoch, q.version)
                     and f.rekey_after is null and f.review_from is null and f.running = 0 and f.heads = 0 and f.now >= f.clock
                     and (select true from {schema}.flow_groups g
                           where g.queue = q.queue and g.due between f.due_from and f.now + $ahead_us::bigint order by g.due limit 1) is null
                     and (select true from {schema}.flow_groups g
                           where g.queue = q.queue and g.expires between f.expires_from and f.now order by g.expires limit 1) is null
                  offset 0)
              order by 1) as holding,
       (select p.lanes from paused p) as paused
