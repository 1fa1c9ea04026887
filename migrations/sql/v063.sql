-- v063: schedules with unique keys and failure hooks. Additive: older programs ignore these columns.

-- The names of the schedules that the worker's code declares. NULL for older workers, and without the `cron` feature.
alter table {schema}.workers add column if not exists schedules text[];
