-- v057: fairness by running jobs, and a count of heads (docs/internals/limits.md). Additive: older programs ignore these columns.

-- NULL: groups take turns.
alter table {schema}.queue_limits add column if not exists fair_by text check (fair_by = 'running');

-- The queue's rows in flow_orders. Older workers leave it NULL.
alter table {schema}.flow_queues add column if not exists heads bigint;
