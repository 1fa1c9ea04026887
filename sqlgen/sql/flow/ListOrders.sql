-- @param $queue text
-- @param $from_group text, $from_order text: the first ordering key.
-- @param $limit bigint: keys at most.
-- @return group_name text, order_name text: ascending.
select o.group_name, o.order_name
  from {schema}.flow_orders o
 where o.queue = $queue and (o.group_name, o.order_name) >= ($from_group, $from_order)
 order by o.group_name, o.order_name
 limit (select $limit::bigint)
