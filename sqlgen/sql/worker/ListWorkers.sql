-- Lists all worker processes. A heartbeat that seems to lie ahead was recorded before the server's clock was set back.
--
-- @return worker_id bigint: ascending.
-- @return silent_us bigint, host text, process_id bigint, version text, queues text[], kinds text[]
-- @return schema_version int: 0 if the worker's release recorded none.
select w.worker_id,
       greatest(extract(epoch from clock_timestamp() - w.beat_at) * 1000000, 0)::bigint as silent_us,
       left(w.host, 255) as host, w.process_id, w.version, w.queues, w.kinds, coalesce(w.schema_version, 0) as schema_version
  from {schema}.workers w
 order by w.worker_id
