-- @param $queue text
-- @param $limit bigint: keys at most.
-- @return group_name text: NULL if the queue has no groups.
-- @return order_name text, halted_by bigint, halted_at timestamptz: keys that a failure has halted come first, and then the oldest.
-- @return waiting bigint
select case when k.group_by is not null then k.group_name end as group_name, k.order_name, k.halted_by, k.halted_at,
       (select count(*) from {schema}.deferred_jobs d
         where d.flow_queue = $queue and d.flow_group = k.group_name and d.flow_order = k.order_name
           and d.flow_priority is null) as waiting
  from (select q.group_by, h.group_name, h.order_name, max(h.job_id) as halted_by, min(h.halted_at) as halted_at
          from {schema}.queue_limits q
          join {schema}.halted_keys h on h.queue = q.queue
         where q.queue = $queue::text and q.order_by is not null
         group by q.group_by, h.group_name, h.order_name
         order by max(h.job_id) = 0, min(h.halted_at), h.group_name, h.order_name
         limit $limit::bigint) as k
 order by k.halted_by = 0, k.halted_at, k.group_name, k.order_name
