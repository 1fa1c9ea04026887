-- Records that a worker fires schedules, for the doctor.
--
-- @param $worker bigint
update {schema}.workers w set fires_schedules = true where w.worker_id = $worker::bigint and not w.fires_schedules
