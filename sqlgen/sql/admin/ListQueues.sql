-- Lists all queues, each with the number of workers that work it and have sent a heartbeat lately, and with the job that
-- waits longest: that is due and unclaimed. In a lane it is the one with the lowest position, so that no other need be read;
-- the cost grows with lanes and with gaps of the evidence, not with jobs. Jobs that are due but were not moved to
-- their lane yet wait, too, as does each lane's first parked job. The joins are FULL so that PostgreSQL can't choose nested loops.
--
-- @param $silent_us bigint: microseconds after which a worker without a heartbeat is left out.
-- @return queue text: ascending.
-- @return oldest_job bigint, due_since timestamptz: NULL if no job waits.
-- @return now timestamptz, workers bigint
with recursive lanes as materialized (
  select l.lane_id, l.queue from {schema}.queue_lanes l where l.{heap_scan}
),
{unclaimed_of_many},
first_of_lanes as materialized (
  select distinct on (s.lane_id) s.lane_id, f.job_id, f.run_at
    from stretches s
   cross join lateral (
     select r.lane_seq, r.job_id, r.run_at
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
        and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not s.positions @> r.lane_seq
      order by r.lane_seq
      limit 1) as f
   order by s.lane_id, f.lane_seq
),
{first_deferred},
waiting as materialized (
  select f.lane_id, f.job_id, f.run_at from first_of_lanes f
   union all
  select h.lane_id, h.job_id, h.run_at from heads h where h.run_at <= statement_timestamp()
   union all
  select d.*
    from {schema}.queue_limits q
   cross join lateral (select l.lane_id from {schema}.queue_lanes l where l.queue = q.queue offset 0) as l
   cross join lateral (select d.lane_id, d.job_id, d.due_at
                         from {schema}.deferred_jobs d
                        where d.lane_id > 0 and d.lane_id between l.lane_id and l.lane_id and d.run_at = {parked_at}
                        order by d.lane_id, d.run_at, d.job_id
                        limit 1) as d
   where q.{heap_scan}
),
oldest as materialized (
  select distinct on (l.queue) l.queue, w.job_id, w.run_at
    from waiting w
    full join lanes l on l.lane_id = w.lane_id
   order by l.queue, w.run_at, w.job_id
),
served as materialized (
  select s.queue, count(*) as workers
    from {schema}.workers w
   cross join lateral (select distinct u.queue collate "C" as queue from unnest(w.queues) as u (queue)) as s
   where w.{heap_scan} and w.beat_at > clock_timestamp() - interval '0.000001 s' * $silent_us::bigint
   group by s.queue
),
listed as materialized (
  select q.queue, o.job_id, o.run_at, s.workers
    from (select q.queue from {schema}.queues q where q.{heap_scan}) as q
    full join oldest o on o.queue = q.queue
    full join served s on s.queue = q.queue
)
select l.queue, l.job_id as oldest_job, l.run_at as due_since, statement_timestamp() as now, coalesce(l.workers, 0) as workers
  from listed l
 where l.queue is not null
 order by l.queue collate "C"
