-- Reads the workers whose lease differs from the default.
--
-- @return worker_id bigint, lease_us bigint: by worker.
select w.worker_id, w.lease_us from {schema}.workers w where w.lease_us is not null order by w.worker_id
