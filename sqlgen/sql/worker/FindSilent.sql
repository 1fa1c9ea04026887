-- Finds workers whose last heartbeat is longer ago than $silent_us, in microseconds. A heartbeat that seems to lie ahead
-- was recorded before the server's clock was set back.
--
-- @param $silent_us bigint
-- @return worker_id bigint, beat_at timestamptz, silent_us bigint, host text, process_id bigint
select w.worker_id, w.beat_at,
       greatest(extract(epoch from clock.instant - w.beat_at) * 1000000, 0)::bigint as silent_us,
       left(w.host, 255) as host, w.process_id
  from {schema}.workers w
 cross join (select clock_timestamp() as instant) as clock
 where w.beat_at not between clock.instant - interval '0.000001 s' * $silent_us::bigint and clock.instant
 order by w.worker_id
