-- Reads whether a process holds the lease of leadership. Locks nothing.
--
-- @param $holder bigint
-- @return leads boolean
select exists (select from {schema}.leadership where holder = $holder::bigint and expires_at > clock_timestamp()) as leads
