-- @param $name text, $rate int, $period_us bigint, $burst int
select from {schema}.set_rate($name::text, $rate::int, interval '1 us' * $period_us::bigint, $burst::int)
