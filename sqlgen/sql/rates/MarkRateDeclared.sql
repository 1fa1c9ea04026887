-- Under the lock that SetRate has taken, records the rate as its declaration.
--
-- @param $name text
update {schema}.named_rates
   set declared_rate = rate, declared_period_us = period_us, declared_burst = burst
 where name = $name::text
