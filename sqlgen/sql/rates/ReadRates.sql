-- @param $name text: or NULL for all rates.
-- @return name text, rate int, period_us bigint, burst int: by name.
-- @return declared_rate int, declared_period_us bigint, declared_burst int: or NULL.
select r.name, r.rate, r.period_us, r.burst, r.declared_rate, r.declared_period_us, r.declared_burst
  from {schema}.named_rates r
 where $name::text is null or r.name = $name::text
 order by r.name
