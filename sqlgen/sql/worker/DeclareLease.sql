-- Records how long a worker runs jobs after a confirmed heartbeat.
--
-- @param $worker bigint, $lease_us bigint
update {schema}.workers w set lease_us = $lease_us::bigint where w.worker_id = $worker::bigint and w.lease_us is distinct from $lease_us
