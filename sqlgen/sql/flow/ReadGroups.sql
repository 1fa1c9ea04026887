-- Reads the named groups and the first groups by due time, with their overrides, their pauses and the first jobs of their lines.
-- Most queues have neither overrides nor pauses, so one check for the queue saves two lookups for each group.
--
-- The planner has yet to divide the jobs, so each line gives twice the share that a group would get in an even division. A wrong
-- guess costs the claim another read. In a chain, the statement's own time precedes the wait for the lock.
--
-- @param $queue text, $names text[]
-- @param $uses_notes boolean: whether to add the groups of noted_keys.sql, and to lower the next two numbers to the queue's room.
-- @param $listed bigint: groups to list at most.
-- @param $rows bigint: the jobs that the claim may start.
-- @param $ahead_us bigint: how many microseconds ahead a group is listed.
-- @return now timestamptz, group_name text: by name, which is NULL in the only row if there are no groups.
-- @return is_listed boolean, ends_list boolean
-- @return attempts bigint: `running` of flow_groups, NULL if it has no row.
-- @return level bigint, level_at bigint, due bigint, turn bigint, expires bigint, servings bigint, lines bigint[]: likewise.
-- @return running int, rate int, period_us bigint, burst int: of group_limits.
-- @return paused_until timestamptz, line_max bigint
-- @return priority smallint, flow_number bigint: of a job, in this order. A group has a row for each job, or one without any.
-- @return job_id bigint, lane_id bigint, order_name text, is_last_attempt boolean, is_expired boolean, bytes bigint
-- @return head bigint, order_running bigint, after_number bigint: of its ordering key, or NULL.
with noted as materialized (select n.* from {noted_keys} where $uses_notes::boolean),
request as materialized (
  select t.now, f.due_from, f.clock + greatest((extract(epoch from t.now - f.read_at) * 1000000)::bigint, 0) as clock,
         q.group_running, q.group_burst, r.jobs, $listed::bigint - ($rows::bigint - r.jobs) as listed
    from (select clock_timestamp() as now) as t
    left join {schema}.queue_limits q on q.queue = $queue
    left join (select f.* from {schema}.flow_queues f where f.queue = $queue order by f.revision desc limit 1) as f on true
   cross join lateral (
     select case when $uses_notes
                 then greatest(least($rows, q.burst, q.running - coalesce(f.running, 0) + (select count(*) from noted n where n.is_released)), 0)
                 else $rows end as jobs) as r
),
names as materialized (
  select n.group_name, max(n.nth) as nth
    from (select g.group_name, row_number() over (order by g.due, g.turn) as nth
            from (select g.group_name, g.due, g.turn
                    from {schema}.flow_groups g
                   where g.queue = $queue and g.due between (select r.due_from from request r) and (select r.clock + $ahead_us::bigint from request r)
                   order by g.due, g.turn
                   limit (select r.listed from request r)) as g
           union all
          select unnest((select $names::text[])), null
           union all
          select n.group_name, null from noted n) as n
   group by n.group_name
),
groups as materialized (
  select n.group_name, n.nth, g.running as attempts, g.level, g.level_at, g.due, g.turn, g.expires, g.servings, g.lines,
         o.running, o.rate, o.period_us, o.burst, p.until as paused_until,
         case when n.nth is null or g.due <= (select r.clock from request r)
              then coalesce(g.lines[1] + g.lines[3] + g.lines[5] + g.lines[7], 0) else 0 end as waiting
    from names n
    left join lateral (select g.* from {schema}.flow_groups g
                        where g.queue = $queue and g.group_name = n.group_name order by g.revision desc limit 1) as g on true
    left join lateral (select o.* from {schema}.group_limits o
                        where (select exists (select from {schema}.group_limits a where a.queue = $queue))
                          and o.queue = $queue and o.group_name = n.group_name offset 0) as o on true
    left join lateral (select p.until from {schema}.group_pauses p
                        where (select exists (select from {schema}.group_pauses a where a.queue = $queue and a.until > statement_timestamp()))
                          and p.queue = $queue and p.group_name = n.group_name and p.until > statement_timestamp()
                        order by p.until desc limit 1) as p on true
),
-- The most jobs that each of the first due groups can start. Expired jobs use none of a burst, so a claim that has found too few
-- jobs, and reads further without a list, reads past it.
able as materialized (
  select g.*, case when row_number() over (order by g.waiting = 0, g.due, g.turn) <= greatest(r.listed, r.jobs)
                   then least(g.waiting, coalesce(g.running, r.group_running),
                              case when r.listed > 0 then coalesce(g.burst, r.group_burst) end) else 0 end as jobs
    from groups g
   cross join request r
),
-- What the smaller groups cannot use goes to the others.
share as materialized (
  select greatest(max(ceil(((select r.jobs from request r) - a.of_smaller) / a.groups_left)), 0)::bigint as jobs
    from (select sum(a.jobs) over w - a.jobs as of_smaller, count(*) over () - row_number() over w + 1 as groups_left
            from able a
           where a.jobs > 0
          window w as (order by a.jobs rows unbounded preceding)) as a
)
select (select r.now from request r) as now, g.group_name, g.nth is not null as is_listed,
       coalesce(g.nth = (select r.listed from request r), false) as ends_list, g.attempts, g.level, g.level_at, g.due, g.turn, g.expires,
       g.servings, g.lines, g.running, g.rate, g.period_us, g.burst, g.paused_until, g.line_max, j.flow_priority as priority, j.flow_number,
       j.job_id, j.lane_id, j.flow_order as order_name, j.is_last_attempt, j.is_expired, j.bytes, k.head, k.running as order_running, k.after_number
  from (select) as one
  left join (select a.*, least(a.jobs, 2 * (select s.jobs from share s)) as line_max from able a) as g on true
  left join lateral (
    select r.*
      from (values (1::smallint), (2::smallint), (3::smallint), (4::smallint)) as l (priority)
     cross join lateral (
       select r.flow_priority, r.flow_number, r.job_id, r.lane_id, r.flow_order, r.attempt >= r.max_attempts - 1 as is_last_attempt,
              {is_expired} as is_expired, {weight} as bytes
         from {schema}.deferred_jobs r
        where r.flow_queue = $queue and r.flow_group = g.group_name and r.flow_priority = l.priority and r.flow_number > g.lines[2 * l.priority]
        order by r.flow_number
        limit least(g.line_max, g.lines[2 * l.priority - 1])) as r
     where g.line_max > 0 and g.lines[2 * l.priority - 1] > 0
    offset 0) as j on true
  left join lateral (select k.* from {schema}.flow_orders k
                      where j.flow_order is not null and k.queue = $queue and k.group_name = g.group_name and k.order_name = j.flow_order
                      order by k.revision desc limit 1) as k on true
 order by g.group_name, j.flow_priority, j.flow_number
