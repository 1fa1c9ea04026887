-- Generated from sqlgen/sql/leaf/lost_restrictions.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    select exists (
      select from (values ('settle_ended_job()', false),
                          ('hold_keys(bytea[], bigint[], bigint[], text[], bigint[])',
                           pg_catalog.has_column_privilege('public', pg_catalog.format('%I.ready_entries', {schema_name}), 'args', 'insert'))
                  ) as s (signature, is_needed)
       where not s.is_needed and pg_catalog.has_function_privilege(
               'public', pg_catalog.to_regprocedure(pg_catalog.format('%I.%s', {schema_name}, s.signature)), 'execute'))
