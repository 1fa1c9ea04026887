-- Looks for settings that hurt: those of the server, and those that a role with rights to the schema, or the database, has for its sessions.
--
-- role, database: for whom the setting holds, as [oid, name], NULL for all. ms: a time limit in milliseconds. needed: for max_locks_per_transaction, the value
-- that lets 16 transactions at a time lock all tables and indexes of the schema. restart: whether a new value needs one.
-- Prunes, repairs and migrations lift the time limits, so these need only allow for short transactions.
with given as materialized (
  select case when r.oid is not null then json_build_array(r.oid::bigint, r.rolname) end as role,
         case when d.oid is not null then json_build_array(d.oid::bigint, d.datname) end as database, split_part(c.entry, '=', 1) as name,
         substr(c.entry, strpos(c.entry, '=') + 1) as value
    from pg_db_role_setting s
   cross join unnest(s.setconfig) as c (entry)
    left join pg_roles r on r.oid = s.setrole
    left join pg_database d on d.oid = s.setdatabase
   where (s.setdatabase = 0 or d.datname = current_database())
     and (s.setrole = 0 or has_schema_privilege(s.setrole, {schema_name}, 'usage'))
   union all
  select null, null, p.name, p.reset_val || coalesce(p.unit, '')
    from pg_settings p
   where p.source in ('configuration file', 'command line', 'environment variable')
      -- Begin.sql hides the source of these two. Their reset value is the server's, unless this role or database has its own.
      or p.name in ('statement_timeout', 'lock_timeout')
         and not exists (select from pg_db_role_setting s
                          cross join unnest(s.setconfig) as c (entry)
                           left join pg_roles r on r.oid = s.setrole
                           left join pg_database d on d.oid = s.setdatabase
                          where (s.setdatabase = 0 or d.datname = current_database())
                            and (s.setrole = 0 or r.rolname = session_user)
                            and split_part(c.entry, '=', 1) = p.name)
),
limits as materialized (
  select g.*, case when g.name not in ('statement_timeout', 'lock_timeout', 'transaction_timeout') then 0
                   when g.value ~ '^ *[0-9]+ *$' then g.value::numeric
                   else extract(epoch from g.value::interval) * 1000 end::bigint as ms
    from given g
),
relations as (
  select count(*) as n from pg_class c where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relkind in ('r', 'p', 'i', 'I')
),
locks as (
  select p.setting::bigint as each, current_setting('max_connections')::bigint + current_setting('max_prepared_transactions')::bigint as sessions
    from pg_settings p
   where p.name = 'max_locks_per_transaction'
)
select l.role, l.database, l.name, l.value, l.ms, null::bigint as needed, false as restart
  from limits l
 where l.ms > 0 and l.ms < case l.name when 'lock_timeout' then 1000 else 5000 end
 union all
select g.role, g.database, g.name, g.value, null, null, false
  from given g
 where case when g.name = 'default_transaction_read_only' then g.value::boolean
            when g.name in ('autovacuum', 'track_counts', 'track_activities') then not g.value::boolean
            else false end
 union all
select null, null, 'max_locks_per_transaction', l.each::text, null, ceil(r.n * 16.0 / l.sessions)::bigint, true
  from locks l
 cross join relations r
 where l.each * l.sessions < r.n * 4
