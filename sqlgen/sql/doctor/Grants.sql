-- Looks for roles that lack some of the privileges that `awa grants` gives. A role that is both a reader and a producer may have two rows.
with {expected_privileges},
lacking as (
  select distinct p.role, {privilege_text} as privilege,
         coalesce((select min(l.access) from levels l where l.role = p.role and l.access in ('maintainer', 'worker')), p.access) as access
    from expected p
   where p.is_needed
     and not case when p.kind = 'schema' then has_schema_privilege(p.role, p.object, p.privilege)
                  when p.kind = 'function' then has_function_privilege(p.role, p.object, p.privilege)
                  when p.kind = 'sequence' then has_sequence_privilege(p.role, p.object, p.privilege)
                  when p.part = '' then has_table_privilege(p.role, p.object, p.privilege)
                  else has_column_privilege(p.role, p.object, p.part, p.privilege) end
)
select r.rolname::text as role, l.access, count(*) as missing, min(l.privilege) as first
  from lacking l
  join pg_roles r on r.oid = l.role
 where l.role in (select g.role from granted g where g.kind = 'table')
 group by r.rolname, l.access
 order by r.rolname, l.access
