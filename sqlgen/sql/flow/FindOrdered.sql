-- Finds the jobs of ordering keys: each head that is deferred or parked in the queue, and then its successors.
--
-- $1 text: the queue. $2 and $3 text[]: groups and ordering keys.
-- Columns, by key and then in its order: job_id bigint, lane_id bigint, group_name text, order_name text.
select j.job_id, j.lane_id, k.group_name, k.order_name
  from unnest((select $2::text[]), $3::text[]) with ordinality as k (group_name, order_name, place)
 cross join lateral (select o.head from {schema}.flow_orders o
                      where o.queue = $1 and o.group_name = k.group_name and o.order_name = k.order_name
                      order by o.revision desc limit 1) as o
 cross join lateral (
   select d.job_id, d.lane_id, 0 as number
     from (select d.job_id, d.lane_id from {deferred_by_id}
            where d.job_id between o.head and o.head order by d.job_id limit 1) as d
    where d.lane_id in (select l.lane_id from {schema}.queue_lanes l where l.queue = $1)
    union all
   select d.job_id, d.lane_id, d.flow_number
     from {schema}.deferred_jobs d
    where d.flow_queue = $1 and d.flow_group = k.group_name and d.flow_order = k.order_name and d.flow_priority is null
   offset 0) as j
 order by k.place, j.number
