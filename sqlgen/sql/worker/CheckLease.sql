-- Reads whether a process holds the lease of leadership. Locks nothing.
--
-- $1 bigint: the holder.
-- Columns: leads bool.
select exists (select from {schema}.leadership where holder = $1::bigint and expires_at > clock_timestamp()) as leads
