-- Reads the last {periods} periods of {period_s} seconds for the queue {queue}, or for all queues if that is ''. In a period that
-- has a row of totals, a queue without a row had no activity.
select (extract(epoch from p.starts_at) * 1000000)::bigint as start_us, t.starts_at is not null as is_recorded,
       coalesce(q.completed, 0) as completed, coalesce(q.failed, 0) as failed, coalesce(q.claimed, 0) as claimed,
       coalesce(q.wait_s, 0) as wait_s, coalesce(q.ran, 0) as ran, coalesce(q.run_s, 0) as run_s,
       coalesce(q.backlog, t.backlog * 0) as backlog, coalesce(q.is_lower_bound, false) as is_lower_bound
  from generate_series({periods} - 1, 0, -1) as n (back)
 cross join lateral (select date_bin(make_interval(secs => {period_s}), statement_timestamp(), 'epoch')
                            - make_interval(secs => {period_s} * n.back) as starts_at) as p
  left join lateral (select t.starts_at, t.backlog from {schema}.activity_samples t
                      where t.period_s = {period_s} and t.starts_at = p.starts_at and t.queue = '' offset 0) as t on true
  left join lateral (select q.* from {schema}.activity_samples q
                      where q.period_s = {period_s} and q.starts_at = p.starts_at and q.queue = {queue} offset 0) as q on true
 order by p.starts_at
