-- @param $queue text, $key text
-- @param $group text: NULL if the queue has no groups.
-- @return outcome text: changed, unchanged, or as in unfit_key.sql.
select coalesce({unfit_key}, case when {schema}.resume_key($queue, $key::text, $group) then 'changed' else 'unchanged' end) as outcome
