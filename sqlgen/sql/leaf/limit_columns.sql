-- The limits of the row q of queue_limits.
--
-- @return is_removed boolean, running int, rate int, period_us bigint, burst int
-- @return group_by text, group_running int, group_rate int, group_period_us bigint, group_burst int
-- @return order_by text, fair_by text, allow_unordered boolean, halt_on_failure boolean
q.is_removed, q.running, q.rate, q.period_us, q.burst, q.group_by, q.group_running, q.group_rate, q.group_period_us,
       q.group_burst, q.order_by, q.fair_by, q.allow_unordered, q.halt_on_failure
