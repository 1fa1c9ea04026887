-- Adds workers' new reports and the current backlog to the samples of every resolution, and deletes expired samples. Writes
-- nothing if there is neither. Two leaders are harmless: each report is taken once, and a period keeps its largest backlog.
--
-- The work is bounded. Ready rows are counted in four rounds, each of which divides 250,000 rows among the stretches that are
-- not finished, so that small queues are exact beside a huge one. Parked jobs get one such round.
--
-- @param $idle_us bigint: microseconds for which the caller has seen no activity.
-- @param $periods_s bigint[], $periods bigint[]: each resolution's seconds per period, and its number of periods.
-- @return locked boolean: whether anything was written.
-- @return _ text: a setting, which lets the statements that follow be planned for their parameters again after WaitBriefly.sql.
with recursive lanes as materialized (
  select l.lane_id, l.queue from {schema}.queue_lanes l where l.{heap_scan}
),
{unclaimed_of_many},
counted as (
  select 0 as round, s.ready_slot, s.lane_id, s.positions, s.lo, s.hi, 0::bigint as jobs, true as has_more from stretches s
   union all
  select c.round + 1, c.ready_slot, c.lane_id, c.positions, f.last + 1, c.hi, f.jobs, f.visited = c.share
    from (select c.*, greatest(250000 / count(*) over (), 100) as share from counted c where c.has_more and c.round < 4) as c
   cross join lateral (
     select count(*) filter (where not c.positions @> r.lane_seq) as jobs, count(*) as visited, max(r.lane_seq) as last
       from (select r.lane_seq
               from {schema}.ready_entries r
              where r.ready_slot = c.ready_slot and r.lane_id = c.lane_id and r.lane_seq >= c.lo and r.lane_seq < c.hi
              order by r.lane_seq
              limit c.share) as r) as f
),
parking as materialized (
  select l.lane_id, greatest(250000 / count(*) over (), 100) as share
    from {schema}.queue_limits q
   cross join lateral (select l.lane_id from {schema}.queue_lanes l where l.queue = q.queue offset 0) as l
   cross join lateral (select from {schema}.deferred_jobs d
                        where d.lane_id > 0 and d.lane_id between l.lane_id and l.lane_id and d.run_at = {parked_at}
                        order by d.lane_id, d.run_at, d.job_id
                        limit 1) as d
   where q.{heap_scan}
),
backlogs as materialized (
  select (select l.queue from {schema}.queue_lanes l where l.lane_id = b.lane_id) as queue, b.jobs, b.is_lower_bound
    from (select c.lane_id, sum(c.jobs)::bigint as jobs, bool_or(c.has_more and c.round = 4) as is_lower_bound
            from counted c
           group by c.lane_id
           union all
          select p.lane_id, f.jobs, f.jobs = p.share
            from parking p
           cross join lateral (
             select count(*) as jobs
               from (select from {schema}.deferred_jobs d
                      where d.lane_id > 0 and d.lane_id between p.lane_id and p.lane_id and d.run_at = {parked_at}
                      order by d.lane_id, d.run_at, d.job_id
                      limit p.share) as d) as f) as b
   where b.jobs > 0
),
taken as (
  update {schema}.time_reports r
     set is_sampled = true
   where r.ctid = any (array(select n.ctid
                               from {schema}.time_reports n
                              where not n.is_sampled
                              order by n.reported_at
                              limit 5000
                                for update skip locked))
  returning r.*
),
-- Each time counts as the middle of its bucket (core: times.rs). A report from before v053 is assumed to cover a minute.
reported as materialized (
  select t.reported_at - greatest(coalesce(t.span_us, 60000000), 1) * interval '1 microsecond' as since, t.reported_at as until, q.*
    from taken t
   cross join lateral (
     select k.queue, coalesce(sum(k.completed), 0)::float8 as completed, coalesce(sum(k.retried + k.failed), 0)::float8 as failed,
            coalesce(sum(b.claimed), 0) as claimed, coalesce(sum(b.wait_s), 0) as wait_s,
            coalesce(sum(b.ran), 0) as ran, coalesce(sum(b.run_s), 0) as run_s
       from unnest(t.queues, t.completed, t.retried, t.failed) with ordinality as k (queue, completed, retried, failed, place)
       full join (select b.place, sum(b.waits::float8) as claimed, sum(b.waits * m.s) as wait_s,
                         sum(b.runs::float8) as ran, sum(b.runs * m.s) as run_s
                    from unnest(t.places, t.buckets, t.runs, t.waits) as b (place, bucket, runs, waits)
                   cross join lateral (select (((4::bigint + b.bucket % 4) << (b.bucket / 4 + 5))
                                               + ((4::bigint + (b.bucket - 1) % 4) << ((b.bucket - 1) / 4 + 5)))::float8 / 2e6 as s) as m
                   group by b.place) as b on b.place = k.place
      group by k.queue) as q
),
-- Empty if there is nothing to write.
resolutions as materialized (
  select u.period_s::int as period_s, p.period, p.current, p.current - p.period * (u.periods - 1) as oldest
    from unnest($periods_s::bigint[], $periods::bigint[]) as u (period_s, periods)
   cross join lateral (select make_interval(secs => u.period_s) as period,
                              date_bin(make_interval(secs => u.period_s), statement_timestamp(), 'epoch') as current) as p
   where exists (select from backlogs) or exists (select from reported)
),
added as (
  select s.period_s, p.starts_at, r.queue collate "C" as queue, r.completed * o.share as completed, r.failed * o.share as failed,
         r.claimed * o.share as claimed, r.wait_s * o.share as wait_s, r.ran * o.share as ran, r.run_s * o.share as run_s,
         null::bigint as backlog, false as is_lower_bound
    from reported r
   cross join resolutions s
   cross join lateral generate_series(greatest(date_bin(s.period, r.since, 'epoch'), s.oldest), r.until, s.period) as p (starts_at)
   cross join lateral (select date_part('epoch', least(r.until, p.starts_at + s.period) - greatest(r.since, p.starts_at))
                              / date_part('epoch', r.until - r.since) as share) as o
   union all
  select s.period_s, s.current, b.queue, 0, 0, 0, 0, 0, 0, b.jobs, b.is_lower_bound
    from backlogs b
   cross join resolutions s
   union all
  select s.period_s, p.starts_at, null, 0, 0, 0, 0, 0, 0, 0, false
    from resolutions s
   cross join lateral generate_series(
     greatest(date_bin(s.period, statement_timestamp() - $idle_us::bigint * interval '1 microsecond', 'epoch'), s.oldest),
     s.current, s.period) as p (starts_at)
),
stored as (
  insert into {schema}.activity_samples as s
         (period_s, starts_at, queue, completed, failed, claimed, wait_s, ran, run_s, backlog, is_lower_bound)
  select a.period_s, a.starts_at, coalesce(a.queue, ''), sum(a.completed), sum(a.failed), sum(a.claimed), sum(a.wait_s),
         sum(a.ran), sum(a.run_s), sum(a.backlog), bool_or(a.is_lower_bound)
    from added a
   group by a.period_s, a.starts_at, rollup (a.queue)
  having a.queue is not null or grouping(a.queue) = 1
   order by 1, 2, 3
      on conflict (period_s, starts_at, queue) do update
     set completed = s.completed + excluded.completed, failed = s.failed + excluded.failed,
         claimed = s.claimed + excluded.claimed, wait_s = s.wait_s + excluded.wait_s,
         ran = s.ran + excluded.ran, run_s = s.run_s + excluded.run_s,
         backlog = greatest(s.backlog, excluded.backlog), is_lower_bound = s.is_lower_bound or excluded.is_lower_bound
   where excluded.completed + excluded.failed + excluded.claimed + excluded.ran > 0 or excluded.backlog > coalesce(s.backlog, -1)
),
expired as (
  delete from {schema}.activity_samples s
   where s.ctid = any (array(select e.ctid
                               from resolutions r
                              cross join lateral (select e.ctid
                                                    from {schema}.activity_samples e
                                                   where e.period_s = r.period_s and e.starts_at < r.oldest
                                                   order by e.starts_at
                                                   limit 20000
                                                     for update skip locked) as e))
)
select exists (select from resolutions) as locked, set_config('plan_cache_mode', 'auto', true)
