-- Makes the two reports on failed jobs. They share a statement, because to users they are one check.
-- Slots of dead letters have numbers from 100 on.
-- {failed_us}, {dead_us}: how long failed jobs and dead letters are kept, in microseconds.
--
-- Columns: `expiring` and `in_ring`, each a JSON array with the rows of that query.
--
-- The failures whose age is in the last hour of either retention. A job expires only by its own retention.
with aged as (
  select l.queue, k.kept_us, d.finalized_at, k.kept_us = case when d.ready_slot < 100 then {failed_us} else {dead_us} end as expires
    from {schema}.done_entries d
    join (select {failed_us} union select {dead_us}) as k (kept_us)
      on statement_timestamp() - d.finalized_at <= interval '0.000001 s' * k.kept_us
     and statement_timestamp() - d.finalized_at > interval '0.000001 s' * k.kept_us - interval '1 h'
    join {schema}.queue_lanes l on l.lane_id = d.lane_id
   where d.state = 'failed'
),
-- The same, with the period in which the expiring jobs of that queue and retention failed.
with_period as (
  select a.*, min(a.finalized_at) filter (where a.expires) over w as first, max(a.finalized_at) filter (where a.expires) over w as last
    from aged a
  window w as (partition by a.queue, a.kept_us)
),
-- For each queue and retention: the jobs that expire within an hour, and the others that a retry of their period would select.
expiring as materialized (
  select p.queue, p.kept_us <> {failed_us} as is_dead_letter,
         count(*) filter (where p.expires) as jobs, count(*) filter (where not p.expires) as others,
         (extract(epoch from p.first) * 1000000)::bigint as first_us, (extract(epoch from p.last) * 1000000)::bigint as last_us
    from with_period p
   where p.finalized_at between p.first and p.last
   group by p.queue, p.kept_us, p.first, p.last
),
-- The counters of each lane's failures in the job ring.
counted as materialized (
  select c.lane_id, sum(c.n) as n
    from (select d.lane_id, d.delta as n
            from {schema}.queue_terminal_count_deltas d
           where d.ready_slot < 100 and d.state = 'failed'
           union all
          select l.lane_id, l.count from {schema}.queue_terminal_live_counts l where l.ready_slot < 100 and l.state = 'failed') as c
   group by c.lane_id
),
-- For each queue: its failures in the job ring, which prunes copy.
in_ring as (
  select l.queue, sum(c.n)::bigint as jobs,
         exists (select from {schema}.dead_letter_queues k where k.queue = l.queue) as keeps_dead_letters
    from counted c
    join {schema}.queue_lanes l on l.lane_id = c.lane_id
   group by l.queue
)
select (select coalesce(json_agg(e order by e.queue, e.first_us), '[]') from expiring e) as expiring,
       (select coalesce(json_agg(r order by r.queue), '[]') from in_ring r) as in_ring
