-- Column: whether this standby has replayed the end of transaction {barrier}, or of a later one.
select pg_snapshot_xmax(pg_current_snapshot()) > '{barrier}'::xid8
