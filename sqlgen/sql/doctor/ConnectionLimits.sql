-- Reads the connection limits of this database and of the roles that may enqueue or run jobs, and counts the other sessions that
-- use them. A role's limit covers all databases, and doesn't apply to a superuser. backend_type is NULL if this role may not see it.
with sessions as materialized (
  select a.usesysid, a.datid
    from pg_stat_activity a
   where a.pid <> pg_backend_pid() and a.usesysid is not null and a.datid is not null
     and coalesce(a.backend_type, 'client backend') = 'client backend'
)
select true as is_role, r.rolname::text as name, r.rolconnlimit as allowed,
       (select count(*) from sessions s where s.usesysid = r.oid) as used,
       has_table_privilege(r.oid, format('%I.workers', {schema_name}), 'insert') as is_for_workers
  from pg_roles r
 where r.rolconnlimit >= 0 and r.rolcanlogin and not r.rolsuper
   and has_column_privilege(r.oid, format('%I.ready_entries', {schema_name}), 'args', 'insert')
 union all
select false, d.datname::text, d.datconnlimit, (select count(*) from sessions s where s.datid = d.oid), true
  from pg_database d
 where d.datname = current_database() and d.datconnlimit >= 0
 order by 1, 2
