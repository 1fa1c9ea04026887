-- Looks for privileges that `awa grants` does not give. `role` is NULL for PUBLIC. Functions that PUBLIC may execute don't count, nor
-- do the further grants that SECURITY.md and the SQL reference offer, except to a role that should only read.
with {expected_privileges},
unexpected as materialized (
  select g.* from granted g
  except
  select e.role, e.kind, e.object, e.part, e.privilege from expected e
),
-- A privilege on a table covers its columns.
excess as materialized (
  select u.* from unexpected u
   where u.part = ''
      or not exists (select from expected e where (e.role, e.object, e.part, e.privilege) = (u.role, u.object, '', u.privilege))
)
select r.rolname::text as role, count(*) as extra, (array_agg({privilege_text} order by {privilege_text}))[:3] as examples,
       r.rolname is null and ({lost_restrictions}) as is_restored
  from excess p
  left join pg_roles r on r.oid = p.role
  left join functions f on p.kind = 'function' and f.function = p.object
 where r.rolsuper is not true and coalesce(f.for_public, 'never') = 'never'
   and not (p.role <> 0 and array(select l.access from levels l where l.role = p.role) <> array['reader']
            and split_part(coalesce(f.signature, ''), '(', 1)
                in ('job_state', 'cancel', 'retry', 'request_outcome', 'set_schedule', 'remove_schedule', 'list_schedules'))
 group by r.rolname
 order by r.rolname
