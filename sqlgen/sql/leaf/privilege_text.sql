-- Describes the privilege `p`, a row of expected_privileges.sql.
p.privilege || coalesce(' (' || nullif(p.part, '') || ')', '') || ' on ' || case p.kind
  when 'schema' then 'the schema'
  when 'function' then 'function ' || (select f.proname from pg_proc f where f.oid = p.object)
  else (select c.relname::text from pg_class c where c.oid = p.object) end
