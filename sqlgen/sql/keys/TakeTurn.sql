-- Lets an attempt run in the turn of its job's unique key.
--
-- @param $key bytea, $job bigint
-- @param $claim_slot int, $receipt bigint: of the attempt.
-- @param $replaced boolean: whether the key's newest job replaces this one.
-- @param $wait_ms bigint: milliseconds to wait for the key, at most.
-- @return taken boolean
-- @return newest bigint: the newest job of the key, or NULL.
-- @return durable text: a handler starts on this answer, so the commit must be durable even if the role's synchronous_commit is
--   off.
select t.taken, t.newest,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end as durable
  from {schema}.take_turn($key::bytea, $job::bigint, $claim_slot::int, $receipt::bigint, $replaced::boolean, $wait_ms::bigint) as t
