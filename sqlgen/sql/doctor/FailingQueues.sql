-- Sums the latest attempts of each queue that has failures, and finds their most frequent error. Reports are taken in rounds of
-- 55 s, back from the queue's newest, until they hold 20 attempts: a worker reports once per round at most, so a queue that has
-- recovered is judged by its successes. Reports older than 15 minutes are ignored.
--
-- `progressed`: the retries that followed a new checkpoint. Workers count an error for every other failure.
with reports as materialized (
  select r.worker_id, r.report, r.reported_at, r.span_us, r.queues, r.kinds, r.completed, r.retried, r.failed,
         r.error_places, r.errors, r.error_counts
    from {schema}.time_reports r
   where r.reported_at between statement_timestamp() - interval '15 min' and statement_timestamp() and r.completed is not null
),
rounds as (
  select a.queue, floor(extract(epoch from a.newest - a.reported_at) / 55) as round,
         sum(a.attempts) as attempts, sum(a.retried) as retried, sum(a.failed) as failed,
         min(a.reported_at) as first_report, min(a.reported_at - a.span_us * interval '1 microsecond') as since
    from (select k.queue collate "C" as queue, k.completed + k.retried + k.failed as attempts, k.retried, k.failed, r.reported_at, r.span_us,
                 max(r.reported_at) over (partition by k.queue collate "C") as newest
            from reports r
           cross join lateral unnest(r.queues, r.completed, r.retried, r.failed) as k (queue, completed, retried, failed)
           where k.completed + k.retried + k.failed > 0) as a
   group by 1, 2
),
latest as materialized (
  select r.queue, sum(r.attempts)::bigint as attempts, sum(r.retried)::bigint as retried, sum(r.failed)::bigint as failed,
         min(r.first_report) as first_report, min(r.since) as since
    from (select r.*, sum(r.attempts) over (partition by r.queue order by r.round) - r.attempts as newer from rounds r) as r
   where r.newer < 20
   group by r.queue
  having sum(r.retried + r.failed) > 0
),
errors as materialized (
  select r.queues[e.place] collate "C" as queue, r.kinds[e.place] as kind, e.error, e.n, r.reported_at
    from reports r
   cross join lateral unnest(r.error_places, r.errors, r.error_counts) as e (place, error, n)
)
select distinct on (l.queue) l.queue, l.attempts, l.retried, l.failed, (extract(epoch from l.since) * 1000000)::bigint as since_us,
       (l.retried + l.failed - coalesce(sum(sum(e.n)) over (partition by l.queue), 0))::bigint as progressed,
       coalesce(e.kind, '') as kind, coalesce(e.error, '') as error
  from latest l
  left join errors e on e.queue = l.queue and e.reported_at >= l.first_report
 group by l.queue, l.attempts, l.retried, l.failed, l.since, e.kind, e.error
 order by l.queue, sum(e.n) desc, e.kind, e.error
