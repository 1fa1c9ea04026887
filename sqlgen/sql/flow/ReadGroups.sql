-- Reads the named groups and the first groups by due time, with their overrides and pauses. Most queues have neither, so
-- one check for the queue saves two lookups for each group.
--
-- $1 text: the queue. $2 text[]: names. $3 and $5 bigint: the range of due times. $4 bigint: groups to list at most.
-- Columns, by name: now timestamptz; group_name text, NULL in the only row if there are no groups; is_listed bool; the columns
-- of flow_groups, with `running` as attempts, NULL if it has no row; those of group_limits; paused_until timestamptz.
with names as materialized (
  select n.group_name, bool_or(n.is_listed) as is_listed
    from ((select g.group_name, true as is_listed
             from {schema}.flow_groups g
            where g.queue = $1 and g.due between $3::bigint and $5::bigint
            order by g.due, g.turn
            limit (select $4::bigint))
           union all
          select unnest((select $2::text[])), false) as n
   group by n.group_name
)
select statement_timestamp() as now, n.group_name, n.is_listed, g.running as attempts, g.level, g.level_at, g.due, g.turn,
       g.expires, g.servings, g.lines, o.running, o.rate, o.period_us, o.burst, p.until as paused_until
  from (select) as one
  left join names n on true
  left join lateral (select g.* from {schema}.flow_groups g
                      where g.queue = $1 and g.group_name = n.group_name order by g.revision desc limit 1) as g on true
  left join lateral (select o.* from {schema}.group_limits o
                      where (select exists (select from {schema}.group_limits a where a.queue = $1))
                        and o.queue = $1 and o.group_name = n.group_name offset 0) as o on true
  left join lateral (select p.until from {schema}.group_pauses p
                      where (select exists (select from {schema}.group_pauses a where a.queue = $1 and a.until > statement_timestamp()))
                        and p.queue = $1 and p.group_name = n.group_name and p.until > statement_timestamp()
                      order by p.until desc limit 1) as p on true
 order by n.group_name
