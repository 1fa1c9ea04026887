-- Tells later statements of the transaction which progress attempts leave to the next ones: leaf/left_progress.sql.
-- Statements that end attempts don't read the table for it, so that it costs jobs without progress nothing.
--
-- @param {given_progress}
-- @return exact boolean
select set_config('awa.progress', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, l.value)::text, ''), true) is not null as exact
{given_progress}
