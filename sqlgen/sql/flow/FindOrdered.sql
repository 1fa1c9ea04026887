-- Finds the jobs of ordering keys: each head that is deferred or parked in the queue, and then its successors.
--
-- @param $queue text
-- @param $groups text[], $orders text[]: the ordering keys.
-- @return job_id bigint, lane_id bigint, group_name text, order_name text: by key, and then in its order.
select j.job_id, j.lane_id, k.group_name, k.order_name
  from unnest((select $groups::text[]), $orders::text[]) with ordinality as k (group_name, order_name, place)
 cross join lateral (select o.head from {schema}.flow_orders o
                      where o.queue = $queue and o.group_name = k.group_name and o.order_name = k.order_name
                      order by o.revision desc limit 1) as o
 cross join lateral (
   select d.job_id, d.lane_id, 0 as number
     from (select d.job_id, d.lane_id from {deferred_by_id}
            where d.job_id between o.head and o.head order by d.job_id limit 1) as d
    where d.lane_id in (select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)
    union all
   select d.job_id, d.lane_id, d.flow_number
     from {schema}.deferred_jobs d
    where d.flow_queue = $queue and d.flow_group = k.group_name and d.flow_order = k.order_name and d.flow_priority is null
   offset 0) as j
 order by k.place, j.number
