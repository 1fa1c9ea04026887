-- Columns: the server's version number; whether the schema exists; whether it holds an installation; the database's
-- encoding; the source of the function that says for which schema the functions were made and in which version, NULL where
-- there is none; whether this role owns the installation, and so may change it; whether it may replace the functions, which
-- up to their version 8 belong to the role that created them; that role.
select pg_catalog.current_setting('server_version_num')::int,
       pg_catalog.to_regnamespace({schema_literal}) is not null,
       pg_catalog.to_regclass({table_literal}) is not null,
       pg_catalog.current_setting('server_encoding'),
       (select p.prosrc
          from pg_catalog.pg_proc p
         where p.pronamespace operator(pg_catalog.=) pg_catalog.to_regnamespace({schema_literal})
           and p.proname operator(pg_catalog.=) 'functions_version'),
       coalesce((select pg_catalog.pg_has_role(c.relowner, 'usage')
                   from pg_catalog.pg_class c
                  where c.oid operator(pg_catalog.=) pg_catalog.to_regclass({table_literal})), false),
       not exists (select from pg_catalog.pg_proc p
                    where p.pronamespace operator(pg_catalog.=) pg_catalog.to_regnamespace({schema_literal})
                      and p.proname operator(pg_catalog.=) 'functions_version'
                      and not pg_catalog.pg_has_role(p.proowner, 'usage')),
       (select pg_catalog.pg_get_userbyid(p.proowner)::text
          from pg_catalog.pg_proc p
         where p.pronamespace operator(pg_catalog.=) pg_catalog.to_regnamespace({schema_literal})
           and p.proname operator(pg_catalog.=) 'functions_version')
