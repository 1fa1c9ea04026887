-- @param $queue text, $key text
-- @param $group text: NULL if the queue has no groups.
-- @return outcome text: changed, or as in unfit_key.sql.
select coalesce({unfit_key}, 'changed' || {schema}.pause_key($queue, $key::text, $group)::text) as outcome
