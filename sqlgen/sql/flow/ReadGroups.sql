-- Reads the named groups and the first groups by due time, with their overrides and pauses. Most queues have neither, so
-- one check for the queue saves two lookups for each group.
--
-- @param $queue text, $names text[]
-- @param $due_from bigint: the start of the range of due times.
-- @param $limit bigint: groups to list at most.
-- @param $due_to bigint: the end of the range.
-- @return now timestamptz, group_name text, is_listed boolean: by name, which is NULL in the only row if there are no groups.
-- @return attempts bigint: `running` of flow_groups, NULL if it has no row.
-- @return level bigint, level_at bigint, due bigint, turn bigint, expires bigint, servings bigint, lines bigint[]: likewise.
-- @return running int, rate int, period_us bigint, burst int: of group_limits.
-- @return paused_until timestamptz
with names as materialized (
  select n.group_name, bool_or(n.is_listed) as is_listed
    from ((select g.group_name, true as is_listed
             from {schema}.flow_groups g
            where g.queue = $queue and g.due between $due_from::bigint and $due_to::bigint
            order by g.due, g.turn
            limit (select $limit::bigint))
           union all
          select unnest((select $names::text[])), false) as n
   group by n.group_name
)
select statement_timestamp() as now, n.group_name, n.is_listed, g.running as attempts, g.level, g.level_at, g.due, g.turn,
       g.expires, g.servings, g.lines, o.running, o.rate, o.period_us, o.burst, p.until as paused_until
  from (select) as one
  left join names n on true
  left join lateral (select g.* from {schema}.flow_groups g
                      where g.queue = $queue and g.group_name = n.group_name order by g.revision desc limit 1) as g on true
  left join lateral (select o.* from {schema}.group_limits o
                      where (select exists (select from {schema}.group_limits a where a.queue = $queue))
                        and o.queue = $queue and o.group_name = n.group_name offset 0) as o on true
  left join lateral (select p.until from {schema}.group_pauses p
                      where (select exists (select from {schema}.group_pauses a where a.queue = $queue and a.until > statement_timestamp()))
                        and p.queue = $queue and p.group_name = n.group_name and p.until > statement_timestamp()
                      order by p.until desc limit 1) as p on true
 order by n.group_name
