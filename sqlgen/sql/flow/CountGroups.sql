-- Counts the parked jobs and the attempts of a queue's groups, and adds groups that only have an override or a pause.
--
-- @param $queue text
-- @param $limit bigint: groups at most.
-- @return group_name text, waiting bigint, attempts bigint, paused_until timestamptz: paused groups first, and then the largest.
-- @return running int, rate int, period_us bigint, burst int: of group_limits.
with facts (group_name, waiting, attempts, until) as (
  select d.flow_group, count(*), 0::bigint, null::timestamptz
    from {schema}.deferred_jobs d where d.flow_queue = $queue and d.flow_priority is not null group by d.flow_group
   union all
  select d.flow_group, count(*), 0, null
    from {schema}.deferred_jobs d where d.flow_queue = $queue and d.flow_priority is null and d.flow_order is not null
   group by d.flow_group
   union all
  select a.group_name, 0, 1, null from {schema}.flow_attempts a where a.queue = $queue
   union all
  select o.group_name, 0, 0, null from {schema}.group_limits o where o.queue = $queue
   union all
  select p.group_name, 0, 0, p.until from {schema}.group_pauses p where p.queue = $queue and p.until > statement_timestamp()
),
first as materialized (
  select f.group_name, sum(f.waiting)::bigint as waiting, sum(f.attempts)::bigint as attempts, max(f.until) as paused_until
    from facts f
   group by f.group_name
   order by max(f.until) is null, 2 desc, f.group_name
   limit $limit::bigint
)
select f.*, o.running, o.rate, o.period_us, o.burst
  from first f
  left join lateral (select o.* from {schema}.group_limits o where o.queue = $queue and o.group_name = f.group_name offset 0) as o on true
 order by f.paused_until is null, f.waiting desc, f.group_name
