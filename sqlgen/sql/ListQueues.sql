-- Lists all queues, each with the number of workers that work it and have sent a heartbeat lately, and with the job that
-- waits longest: that is due and unclaimed. In a lane it is the one with the lowest position, so that no other need be read;
-- the cost grows with lanes and with gaps of the evidence, not with jobs. Jobs that are due but were not moved to
-- their lane yet wait, too.
-- $1 bigint: microseconds after which a worker without a heartbeat is left out.
--
-- Columns: queue text; oldest_job bigint and due_since timestamptz, NULL if no job waits; now timestamptz; workers bigint; by queue.
with lanes as materialized (
  select l.lane_id, l.queue from {schema}.queue_lanes l where l.{heap_scan}
),
{unclaimed},
first_of_lanes as materialized (
  select distinct on (s.lane_id) s.lane_id, f.job_id, f.run_at
    from stretches s
    join spent p on p.ready_slot = s.ready_slot and p.lane_id = s.lane_id
   cross join lateral (
     select r.lane_seq, r.job_id, r.run_at
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit 1) as f
   order by s.lane_id, f.lane_seq
),
waiting as materialized (
  select f.lane_id, f.job_id, f.run_at from first_of_lanes f
   union all
  select d.lane_id, d.job_id, d.run_at
    from {schema}.deferred_jobs d
   where d.run_at between '-infinity' and statement_timestamp()
),
oldest as materialized (
  select distinct on (l.queue) l.queue, w.job_id, w.run_at
    from waiting w
    join lanes l on l.lane_id = w.lane_id
   order by l.queue, w.run_at, w.job_id
)
select q.queue, o.job_id as oldest_job, o.run_at as due_since, statement_timestamp() as now,
       (select count(*)
          from {schema}.workers w
         where w.{heap_scan} and q.queue = any (w.queues) and w.beat_at > clock_timestamp() - interval '0.000001 s' * $1::bigint) as workers
  from {schema}.queues q
  left join oldest o on o.queue = q.queue
 order by q.queue collate "C"
