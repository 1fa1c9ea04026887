-- The limits of the row q of queue_limits.
q.is_removed, q.running, q.rate, q.period_us, q.burst, q.group_by, q.group_running, q.group_rate, q.group_period_us,
       q.group_burst, q.order_by, q.fair_by, q.allow_unordered
