-- Looks for roles that lack some of the privileges that `awa grants` gives. A role that is both a reader and a producer may have two rows.
--
-- `is_optional`: the role has every privilege on tables that its level needs, and either only reads or was granted by hand, as with
-- GRANT .. ON ALL TABLES. A producer that was granted by hand needs only what its own statements use. Every script of `awa grants`
-- includes key_holders(), which tells the two kinds of role apart. A role that has lost its functions is recognised by having
-- everything else, without the blanket privilege on ready_entries that no script includes.
with {expected_privileges},
lacking as (
  select distinct p.role, p.kind, {privilege_text} as privilege,
         p.kind = 'table' and p.object in (select t.oid from relations t where t.relkind <> 'v') as is_on_table,
         coalesce((select min(l.access) from levels l where l.role = p.role and l.access in ('maintainer', 'worker')), p.access) as access
    from expected p
   where p.is_needed
     and not case when p.kind = 'schema' then has_schema_privilege(p.role, p.object, p.privilege)
                  when p.kind = 'function' then has_function_privilege(p.role, p.object, p.privilege)
                  when p.kind = 'sequence' then has_sequence_privilege(p.role, p.object, p.privilege)
                  when p.part = '' then has_table_privilege(p.role, p.object, p.privilege)
                  else has_column_privilege(p.role, p.object, p.part, p.privilege) end
)
select r.rolname::text as role, l.access, count(*) as missing, min(l.privilege) as first,
       case when l.access <> 'producer' and bool_or(l.is_on_table) then false
            when l.access = 'reader' then true
            when bool_and(l.kind = 'function')
                 and not has_table_privilege(l.role, format('%I.ready_entries', {schema_name}),
                                             case l.access when 'producer' then 'insert' else 'update' end) then false
            else not exists (select from functions f
                              where f.signature like 'key_holders(%' and has_function_privilege(l.role, f.function, 'execute'))
        end as is_optional
  from lacking l
  join pg_roles r on r.oid = l.role
 where l.role in (select g.role from granted g where g.kind = 'table')
 group by l.role, r.rolname, l.access
 order by r.rolname, l.access
