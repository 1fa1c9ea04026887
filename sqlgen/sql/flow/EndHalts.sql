-- Ends the halts that these heads have caused, because they were retried.
--
-- @param $queue text
-- @param $groups text[], $orders text[], $jobs bigint[]
delete from {schema}.halted_keys h
 using unnest($groups::text[], $orders::text[], $jobs::bigint[]) as r (group_name, order_name, job_id)
 where h.queue = $queue::text and h.group_name = r.group_name and h.order_name = r.order_name and h.job_id = r.job_id
