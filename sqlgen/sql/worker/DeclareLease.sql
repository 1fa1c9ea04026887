-- Records how long a worker runs jobs after a confirmed heartbeat.
-- $1 bigint: the worker. $2 bigint: microseconds. No rows.
update {schema}.workers w set lease_us = $2::bigint where w.worker_id = $1::bigint and w.lease_us is distinct from $2
