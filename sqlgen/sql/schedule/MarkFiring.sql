-- Records that a worker fires schedules, for the doctor.
-- $1 bigint: the worker. No rows.
update {schema}.workers w set fires_schedules = true where w.worker_id = $1::bigint and not w.fires_schedules
