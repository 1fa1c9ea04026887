-- Sums the latest failed tries of each queue and kind that has any, and the attempts that finished meanwhile, and finds the tries'
-- most frequent error. Reports are taken in rounds as in FailingQueues.sql, until they hold 20 failed tries and attempts.
with reports as not materialized (
  select r.reported_at, r.span_us, r.queues, r.kinds, r.completed, r.retried, r.failed, r.try_places, r.try_errors, r.try_counts
    from {schema}.time_reports r
   where r.reported_at between statement_timestamp() - interval '15 min' and statement_timestamp() and r.try_places is not null
),
errors as materialized (
  select r.queues[e.place] collate "C" as queue, r.kinds[e.place] collate "C" as kind, r.reported_at, r.span_us, e.error, e.tries
    from reports r
   cross join lateral unnest(r.try_places, r.try_errors, r.try_counts) as e (place, error, tries)
),
events as (
  select e.*, 0 as attempts from errors e
   union all
  select k.queue collate "C", k.kind collate "C", r.reported_at, r.span_us, null, 0, k.completed + k.retried + k.failed
    from reports r
   cross join lateral unnest(r.queues, r.kinds, r.completed, r.retried, r.failed) as k (queue, kind, completed, retried, failed)
   where exists (select from errors) and k.kind = any (array(select distinct e.kind from errors e))
     and k.completed + k.retried + k.failed > 0
),
rounds as (
  select e.*, floor(extract(epoch from max(e.reported_at) over (partition by e.queue, e.kind) - e.reported_at) / 55) as round
    from events e
),
latest as (
  select r.queue, r.kind, r.error, sum(r.tries) as tries, sum(r.attempts) as attempts,
         min(r.reported_at - r.span_us * interval '1 microsecond') as since
    from (select r.*, sum(r.tries + r.attempts) over (partition by r.queue, r.kind order by r.round
                                                      groups between unbounded preceding and 1 preceding) as newer
            from rounds r) as r
   where coalesce(r.newer, 0) < 20
   group by r.queue, r.kind, r.error
)
select l.queue, l.kind, sum(l.tries)::bigint as tries, sum(l.attempts)::bigint as attempts,
       (extract(epoch from min(l.since)) * 1000000)::bigint as since_us, (array_agg(l.error order by l.tries desc, l.error))[1] as error
  from latest l
 group by l.queue, l.kind
having sum(l.tries) > 0
 order by l.queue, l.kind
