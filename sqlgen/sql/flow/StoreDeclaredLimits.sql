-- Replaces a queue's declaration. The limits that apply don't change.
--
-- @param $queue text, $running int, $rate int, $period_us bigint, $burst int
-- @param $group_by text, $group_running int, $group_rate int, $group_period_us bigint, $group_burst int
-- @param $order_by text, $fair_by text, $allow_unordered boolean, $halt_on_failure boolean
insert into {schema}.declared_limits
       (queue, running, rate, period_us, burst, group_by, group_running, group_rate, group_period_us, group_burst, order_by, fair_by,
        allow_unordered, halt_on_failure)
values ($queue::text, $running::int, $rate::int, $period_us::bigint, $burst::int, $group_by::text, $group_running::int,
        $group_rate::int, $group_period_us::bigint, $group_burst::int, $order_by::text, nullif($fair_by::text, 'turn'),
        nullif($allow_unordered::boolean, false), nullif($halt_on_failure::boolean, false))
    on conflict (queue) do update
   set running = excluded.running, rate = excluded.rate, period_us = excluded.period_us, burst = excluded.burst,
       group_by = excluded.group_by, group_running = excluded.group_running, group_rate = excluded.group_rate,
       group_period_us = excluded.group_period_us, group_burst = excluded.group_burst, order_by = excluded.order_by,
       fair_by = excluded.fair_by, allow_unordered = excluded.allow_unordered, halt_on_failure = excluded.halt_on_failure
