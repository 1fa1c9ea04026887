-- Looks at the oldest waiting job of each queue, as ListQueues.sql finds it, and at the pause that holds for the queue.
-- `throttle` names the limit that holds the job back, as flow::WaitReason does. A rate counts as reached until one more job
-- would have drained from its bucket, so that the moment between an empty bucket and the next claim is no stall.
select l.queue, l.oldest_job as job, l.workers, (extract(epoch from l.due_since) * 1000000)::bigint as due_us,
       p.paused_by, left(p.reason, 200) as reason, (extract(epoch from p.paused_at) * 1000000)::bigint as paused_us,
       case when isfinite(p.until) then (extract(epoch from p.until) * 1000000)::bigint end as paused_until_us,
       p.queue = '' as all_paused, t.throttle
  from (
{queues}
) as l
  left join lateral (
    select p.queue, p.paused_by, p.reason, p.paused_at, p.until
      from {schema}.pauses p
     where p.queue in (l.queue, '') and p.until > statement_timestamp()
     order by p.until desc, p.paused_at
     limit 1) as p on true
  left join lateral (
    select case when j.flow_priority is null and exists (
                  select from {schema}.halted_keys h
                   where h.queue = q.queue and h.group_name = j.flow_group and h.order_name = j.flow_order) then 'key_halted'
                when j.flow_queue is not null and j.flow_priority is null then 'behind'
                when exists (select from {schema}.group_pauses u
                              where u.queue = q.queue and u.group_name = j.flow_group and u.until > statement_timestamp())
                then 'group_paused'
                when g.running >= coalesce(o.running, q.group_running) then 'group_full'
                when f.running >= q.running then 'queue_full'
                when g.level > 0 and g.level_at + (least(g.level / 1e9, coalesce(o.burst, q.group_burst)) + 1)
                                                  * coalesce(o.period_us, q.group_period_us) / coalesce(o.rate, q.group_rate) > f.now then 'group_rate'
                when f.level > 0 and f.level_at + (least(f.level / 1e9, q.burst) + 1) * q.period_us / q.rate > f.now then 'queue_rate'
           end as throttle
      from {schema}.queue_limits q
      left join lateral (select d.flow_queue, d.flow_group, d.flow_order, d.flow_priority from {deferred_by_id}
                          where d.job_id between l.oldest_job and l.oldest_job order by d.job_id limit 1) as j on true
     cross join lateral (select f.running, f.level, f.level_at,
                                f.clock + greatest(extract(epoch from statement_timestamp() - f.read_at), 0) * 1000000 as now
                           from {schema}.flow_queues f where f.queue = q.queue order by f.revision desc limit 1) as f
      left join lateral (select g.running, g.level, g.level_at from {schema}.flow_groups g
                          where g.queue = q.queue and g.group_name = j.flow_group order by g.revision desc limit 1) as g on true
      left join {schema}.group_limits o on o.queue = q.queue and o.group_name = j.flow_group
     where q.queue = l.queue and not q.is_removed and (j.flow_queue is not null or coalesce(q.group_by, q.order_by) is null)
    offset 0) as t on true
 where l.oldest_job is not null
