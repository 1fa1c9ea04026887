-- Columns: what may block a migration. No row: nothing does by now. It is the session that holder.sql or migrator.sql finds, and the
-- ten oldest prepared transactions that hold a lock in the schema.
--
-- A prepared transaction has no session, but its lock on its own id leads to its other locks. Ending one by hand cannot be undone, and
-- its lock may not be the one that the migration needs, so this suggests no command for it.
with prepared as (
  select distinct p.gid, p.owner, p.prepared
    from pg_catalog.pg_prepared_xacts p
    join pg_catalog.pg_locks own on own.transactionid = p.transaction and own.pid is null
    join pg_catalog.pg_locks l on l.virtualtransaction = own.virtualtransaction and l.pid is null
    join pg_catalog.pg_class c on c.oid = l.relation
   where p.database = pg_catalog.current_database() and l.locktype = 'relation' and l.mode <> 'SIReadLock'
     and c.relnamespace = pg_catalog.to_regnamespace({schema_literal})
   order by p.prepared
   limit 10
),
found as materialized (
  select pg_catalog.concat_ws('; also, ',
           'the lock may belong to '
           || pg_catalog.string_agg(pg_catalog.format('prepared transaction %L (role %s)', p.gid, p.owner), ' or ' order by p.prepared)
           || ': see pg_prepared_xacts, and have the transaction manager commit or roll back',
           ({session})) as blockers
    from prepared p
)
select f.blockers from found f where f.blockers <> ''
