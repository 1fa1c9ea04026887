-- Columns: the oldest prepared transaction that holds a lock in the schema, and what ends it. No row: there is none.
--
-- Such a transaction has no session. Its lock on its own id leads to its other locks.
select pg_catalog.format('prepared transaction %L (role %s) has used %s for %s s: have its transaction manager finish it, '
                         'or end it with COMMIT PREPARED or ROLLBACK PREPARED',
                         p.gid, p.owner, c.relname, pg_catalog.floor(extract(epoch from pg_catalog.clock_timestamp() - p.prepared)))
  from pg_catalog.pg_prepared_xacts p
  join pg_catalog.pg_locks own on own.transactionid = p.transaction and own.pid is null
  join pg_catalog.pg_locks l on l.virtualtransaction = own.virtualtransaction and l.pid is null
  join pg_catalog.pg_class c on c.oid = l.relation
 where p.database = pg_catalog.current_database() and l.locktype = 'relation' and l.mode <> 'SIReadLock'
   and c.relnamespace = pg_catalog.to_regnamespace({schema_literal})
   -- A transaction that was prepared during the migration's wait is probably about to commit.
   and p.prepared < pg_catalog.transaction_timestamp()
 order by p.prepared, c.relname = 'ready_entries' desc, c.relname
 limit 1
