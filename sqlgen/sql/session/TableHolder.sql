-- Finds the session that has held tables of the installation for longest: tables whose names match
-- the regular expression {tables}, in a mode of {modes}. Runs after a session has waited for such a table in vain.
-- A holder with the virtual transaction id {preferred} comes first. Vacuums and prepared transactions follow, because they are
-- rarely brief. A transaction of unknown age precedes this role's ordinary traffic.
--
-- Columns: process id; role; application; seconds since its transaction began, NULL where this role may not see it;
-- virtual transaction id; whether its commit waits for a synchronous standby; whether it is a vacuum; a prepared transaction's gid.
with {table_holders}
select h.pid, h.usename, h.application_name, floor(extract(epoch from clock_timestamp() - h.xact_start)), h.virtualtransaction,
       h.wait_event = 'SyncRep', h.is_vacuum, h.gid
  from holders h
 where h.relname ~ '{tables}' and h.mode = any ('{modes}') and (h.pid is not null or h.gid is not null)
 order by h.virtualtransaction <> {preferred}, h.is_vacuum or h.gid is not null desc, coalesce(h.xact_start, now() - interval '1 s')
 limit 1
