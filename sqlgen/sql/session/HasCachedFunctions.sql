-- One boolean: whether this role can execute all functions of migrations/sql/cached.sql.
select bool_and(coalesce(has_function_privilege(to_regprocedure(f.signature)::oid, 'execute'), false))
  from unnest(array[{signatures}]) as f (signature)
 where has_schema_privilege((select n.oid from pg_namespace n where n.nspname = {schema_name}), 'usage')
