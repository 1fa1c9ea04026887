-- Looks for worker processes whose last heartbeat is longer ago than {silent_us} microseconds, of which the lease is two
-- thirds unless the worker has declared a longer one.
select w.host, w.process_id as process, (extract(epoch from w.beat_at) * 1000000)::bigint as beat_us,
       array_to_string(w.queues, ', ') as queues
  from {schema}.workers w
 where w.beat_at < clock_timestamp() - interval '0.000001 s' * greatest({silent_us}, w.lease_us + {silent_us} / 3)
 order by w.beat_at
 limit 100
