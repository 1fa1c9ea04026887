-- The privileges on the installation's tables and their jobs' args. Columns: grantee oid, 0 for PUBLIC; privilege text, such as `insert queues`.
select a.grantee, pg_catalog.lower(a.privilege_type collate "C") || ' ' || c.relname as privilege
  from pg_catalog.pg_class c
  left join pg_catalog.pg_attribute t on t.attrelid = c.oid and t.attname = 'args'
 cross join lateral (select * from pg_catalog.aclexplode(c.relacl) union all select * from pg_catalog.aclexplode(t.attacl)) as a
 where c.relnamespace = pg_catalog.to_regnamespace(pg_catalog.quote_ident({schema_name}))
   and not c.relispartition and a.grantee <> c.relowner
