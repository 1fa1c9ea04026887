-- Has the installation belong to the database that it is in. Workers that do so at the same moment write a row each, which does no harm. A row holds the id
-- of its transaction, which a savepoint would change.
insert into {schema}.schema_home (database, table_oid, xid)
select current_database(), to_regclass(format('%I.schema_home', {schema_name})), pg_current_xact_id()::xid
 where {is_copy} or not exists (select from {schema}.schema_home where database is not null)
