-- Looks for suspended heads of ordering keys that await one of their own successors, directly or as a member of a batch.
select distinct on (o.head) o.queue, o.head, s.job_id as successor,
       (extract(epoch from h.attempted_at) * 1000000)::bigint as since_us
  from {schema}.flow_orders o
  join {schema}.watches w on w.job_id = o.head and w.on_name = ''
  join {schema}.deferred_jobs h on h.job_id = w.job_id and h.run_lease = w.run_lease and h.flow_queue is null
  left join {schema}.watches b on b.job_id = w.on_job and b.run_lease is null
  join {schema}.deferred_jobs s on s.job_id = coalesce(b.on_job, w.on_job)
 where s.flow_priority is null and (s.flow_queue, s.flow_group, s.flow_order) = (o.queue, o.group_name, o.order_name)
   and exists (select from {schema}.queue_limits q where q.order_by is not null)
 order by o.head
 limit 100
