-- Lists schemas that hold an installation and whose names begin with $prefix, by name.
--
-- @param $prefix text
-- @return schema text
select n.nspname::text as schema
  from pg_catalog.pg_namespace n
  join pg_catalog.pg_class c on c.relnamespace operator(pg_catalog.=) n.oid
   and c.relname operator(pg_catalog.=) 'schema_migrations'
 where pg_catalog.starts_with(n.nspname::text, $prefix)
 order by n.nspname
