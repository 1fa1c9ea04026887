-- Lets an attempt run in the turn of its job's unique key. $1 bytea: the key. $2 bigint: the job. $3 int, $4 bigint: the attempt's
-- claim slot and receipt. $5 bool: whether the key's newest job replaces this one. $6 bigint: milliseconds to wait for the key, at most.
--
-- Columns: taken bool; newest bigint, the newest job of the key, or NULL.
-- A handler starts on this answer, so the commit must be durable even if the role's synchronous_commit is off.
select t.taken, t.newest,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end as durable
  from {schema}.take_turn($1::bytea, $2::bigint, $3::int, $4::bigint, $5::boolean, $6::bigint) as t
