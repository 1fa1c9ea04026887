-- Tells later statements of the transaction which progress attempts leave to the next ones: leaf/left_progress.sql.
-- Statements that end attempts don't read the table for it, so that it costs jobs without progress nothing.
--
-- $1 bigint[]: jobs. $2 bigint[]: run leases. $3 text[]: values as JSON, NULL for the one that is stored, if there is one.
--
-- Columns: exact boolean.
select set_config('awa.progress', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, l.value)::text, ''), true) is not null as exact
{given_progress}
