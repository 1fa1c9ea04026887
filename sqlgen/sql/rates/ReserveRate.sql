-- The commit is asynchronous. Otherwise each caller would hold the rate's lock during a flush, and a standby's round trip.
--
-- @param $name text, $cost bigint, $max_wait_us bigint
-- @return outcome text, wait_us bigint, burst int: see reserve_rate in migrations/sql/rates.sql.
-- @return asynchronous text
select r.outcome, r.wait_us, r.burst, set_config('synchronous_commit', 'off', true) as asynchronous
  from {schema}.reserve_rate($name::text, $cost::bigint, $max_wait_us::bigint) as r
