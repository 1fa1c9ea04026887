-- Sums the run and waiting times that workers have reported lately. Reports that seem to lie ahead, because the clock was set back,
-- are left out. Reports of one worker mostly name the same queues and kinds: these are looked up once, and not for each bucket.
--
-- @param $within_us bigint: microseconds back to the oldest report.
-- @return queue text, kind text: ascending.
-- @return buckets bigint[], runs bigint[], waits bigint[]: the buckets that are not empty, and the counts of each.
with lately as materialized (
  select r.queues, r.kinds, r.places, r.buckets, r.runs, r.waits
    from {schema}.time_reports r
   where r.reported_at between statement_timestamp() - $within_us::bigint * interval '1 microsecond' and statement_timestamp()
),
named as materialized (
  select n.queues, n.kinds, row_number() over () as number from (select distinct r.queues, r.kinds from lately r) as n
),
counted as materialized (
  select n.number, b.place, b.bucket, sum(b.runs)::bigint as runs, sum(b.waits)::bigint as waits
    from lately r
    join named n on n.queues = r.queues and n.kinds = r.kinds
   cross join lateral unnest(r.places, r.buckets, r.runs, r.waits) as b (place, bucket, runs, waits)
   group by n.number, b.place, b.bucket
),
summed as materialized (
  select k.queue, k.kind, c.bucket, sum(c.runs)::bigint as runs, sum(c.waits)::bigint as waits
    from named n
   cross join lateral unnest(n.queues, n.kinds) with ordinality as k (queue, kind, place)
    join counted c on c.number = n.number and c.place = k.place
   group by k.queue, k.kind, c.bucket
)
select s.queue, s.kind, array_agg(s.bucket::bigint order by s.bucket) as buckets,
       array_agg(s.runs order by s.bucket) as runs, array_agg(s.waits order by s.bucket) as waits
  from summed s
 group by s.queue, s.kind
 order by s.queue collate "C", s.kind collate "C"
