-- @param $job bigint
-- @return queue text, group_name text: in one row if it is parked.
-- @return head bigint: NULL unless the job is behind it.
-- @return halted_by bigint: as in ReadOrders.sql, and NULL if the job is a head.
select j.flow_queue as queue, j.flow_group as group_name,
       (select nullif(o.head, 0) from {schema}.flow_orders o
         where j.flow_priority is null and o.queue = j.flow_queue and o.group_name = j.flow_group and o.order_name = j.flow_order
         order by o.revision desc limit 1) as head,
       (select max(h.job_id) from {schema}.halted_keys h
         where j.flow_priority is null and h.queue = j.flow_queue and h.group_name = j.flow_group and h.order_name = j.flow_order) as halted_by
  from (select d.* {deferred_job}) as j
 where j.flow_queue is not null
