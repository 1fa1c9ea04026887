-- Shows a replication slot. The server cannot tell whether its consumer will return.
select slot_name, slot_type, database, active, wal_status, restart_lsn from pg_replication_slots where slot_name = {name};
