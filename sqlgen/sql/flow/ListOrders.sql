-- $1 text: the queue. $2 and $3 text: the first group and ordering key. $4 bigint: keys at most.
-- Columns, ascending: group_name text, order_name text.
select o.group_name, o.order_name
  from {schema}.flow_orders o
 where o.queue = $1 and (o.group_name, o.order_name) >= ($2, $3)
 order by o.group_name, o.order_name
 limit (select $4::bigint)
