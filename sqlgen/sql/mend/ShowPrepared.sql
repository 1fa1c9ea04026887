-- Shows a prepared transaction. Only its transaction manager knows whether it must commit or roll back.
select gid, transaction, prepared, owner from pg_prepared_xacts where gid = {gid};
