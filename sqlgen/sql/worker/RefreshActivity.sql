-- Discards the transaction's cached copy of pg_stat_activity, so that the next statement sees sessions that began since.
--
-- @return exact boolean: true.
select true as exact from pg_stat_clear_snapshot()
