-- Looks at the failed jobs of each queue: how many pass their retention within an hour, and when the first to expire and the newest failed; and how
-- many lie in the job ring, by the counters. Slots of dead letters have numbers from 100 on.
-- {failed_us}, {dead_us}: how long failed jobs and dead letters are kept, in microseconds.
with expiring as materialized (
  select d.lane_id, count(*) as n, min(d.finalized_at) as first, max(d.finalized_at) as last, false as is_dead_letter
    from {schema}.done_entries d
   where d.ready_slot < 100 and d.state = 'failed'
     and statement_timestamp() - d.finalized_at <= interval '0.000001 s' * {failed_us}
     and statement_timestamp() - d.finalized_at > interval '0.000001 s' * {failed_us} - interval '1 h'
   group by d.lane_id
   union all
  select d.lane_id, count(*), min(d.finalized_at), max(d.finalized_at), true
    from {schema}.done_entries d
   where d.ready_slot >= 100 and d.state = 'failed'
     and statement_timestamp() - d.finalized_at <= interval '0.000001 s' * {dead_us}
     and statement_timestamp() - d.finalized_at > interval '0.000001 s' * {dead_us} - interval '1 h'
   group by d.lane_id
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
select l.queue, coalesce(sum(f.expiring), 0)::bigint as expiring,
       (extract(epoch from (array_agg(f.first order by x.expires_us, f.first))[1]) * 1000000)::bigint as first_us,
       (extract(epoch from max(f.last)) * 1000000)::bigint as last_us,
       coalesce((array_agg(f.is_dead_letter order by x.expires_us, f.first))[1], false) as is_dead_letter,
       coalesce(sum(f.in_ring), 0)::bigint as in_ring,
       exists (select from {schema}.dead_letter_queues k where k.queue = l.queue) as keeps_dead_letters
  from (select e.lane_id, e.n as expiring, e.first, e.last, e.is_dead_letter, null as in_ring from expiring e
         union all
        select c.lane_id, null, null, null, null, c.n from counted c) as f
 cross join lateral (
   select extract(epoch from f.first) * 1000000 + case when f.is_dead_letter then {dead_us} else {failed_us} end) as x (expires_us)
  join {schema}.queue_lanes l on l.lane_id = f.lane_id
 group by l.queue
 order by l.queue
