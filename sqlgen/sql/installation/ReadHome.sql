-- @return home text: `own` if the installation belongs to this database; `free` if no worker has run yet; and of copies that nobody
--   has accepted `expected` if they may run jobs at once, `renamed` if the whole database was copied on its server or has another
--   name now, and `copy` for others.
select case when not {is_copy} then case when exists (select from {schema}.schema_home where database is not null) then 'own' else 'free' end
            when exists (select from {schema}.schema_home where copies_until > statement_timestamp()) then 'expected'
            when exists (select from {schema}.schema_home where xid = xmin and table_oid = tableoid) then 'renamed'
            else 'copy' end as home
