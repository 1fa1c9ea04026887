-- Has the server end each later statement of the transaction that runs for too long. Compiling such a statement would use
-- up its time.
--
-- @param $limit_us bigint: microseconds, or 0 for no limit. The setting takes whole milliseconds, as an int.
-- @return exact boolean, _ text
select set_config('statement_timeout', least(ceil($limit_us::bigint / 1000.0), 2147483647)::text, true) is not null as exact,
       set_config('jit', 'off', true)
