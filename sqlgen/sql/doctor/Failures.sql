-- Looks at the failed jobs of each queue, in one row for each retention: how many pass it within an hour, when the first and the last of
-- these failed, and how many jobs with the other retention failed in between. Also counts the failures in the job ring, by the counters.
-- Slots of dead letters have numbers from 100 on.
-- {failed_us}, {dead_us}: how long failed jobs and dead letters are kept, in microseconds.
with aged as (
  select l.queue, k.kept_us, d.finalized_at, k.kept_us = case when d.ready_slot < 100 then {failed_us} else {dead_us} end as expires
    from {schema}.done_entries d
    join (select {failed_us} union select {dead_us}) as k (kept_us)
      on statement_timestamp() - d.finalized_at <= interval '0.000001 s' * k.kept_us
     and statement_timestamp() - d.finalized_at > interval '0.000001 s' * k.kept_us - interval '1 h'
    join {schema}.queue_lanes l on l.lane_id = d.lane_id
   where d.state = 'failed'
),
expiring as materialized (
  select a.queue, a.kept_us, a.first, a.last, count(*) filter (where a.expires) as n, count(*) filter (where not a.expires) as others
    from (select a.*, min(a.finalized_at) filter (where a.expires) over w as first, max(a.finalized_at) filter (where a.expires) over w as last
            from aged a
          window w as (partition by a.queue, a.kept_us)) as a
   where a.finalized_at between a.first and a.last
   group by a.queue, a.kept_us, a.first, a.last
),
counted as materialized (
  select c.lane_id, sum(c.n) as n
    from (select d.lane_id, d.delta as n
            from {schema}.queue_terminal_count_deltas d
           where d.ready_slot < 100 and d.state = 'failed'
           union all
          select l.lane_id, l.count from {schema}.queue_terminal_live_counts l where l.ready_slot < 100 and l.state = 'failed') as c
   group by c.lane_id
)
select f.queue, coalesce(sum(f.n), 0)::bigint as expiring, coalesce(sum(f.others), 0)::bigint as others,
       (extract(epoch from min(f.first)) * 1000000)::bigint as first_us,
       (extract(epoch from max(f.last)) * 1000000)::bigint as last_us,
       f.kept_us <> {failed_us} as is_dead_letter,
       coalesce(sum(f.in_ring), 0)::bigint as in_ring,
       exists (select from {schema}.dead_letter_queues k where k.queue = f.queue) as keeps_dead_letters
  from (select e.*, null as in_ring from expiring e
         union all
        select l.queue, {failed_us}, null, null, null, null, c.n from counted c join {schema}.queue_lanes l on l.lane_id = c.lane_id) as f
 group by f.queue, f.kept_us
 order by f.queue, extract(epoch from min(f.first)) * 1000000 + f.kept_us
