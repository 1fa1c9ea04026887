-- Halts the ordering keys whose heads have failed, and ends the halts of the heads that were retried.
--
-- @param $queue text
-- @param $failed_groups text[], $failed_orders text[], $failed_jobs bigint[]
-- @param $retried_groups text[], $retried_orders text[], $retried_jobs bigint[]
with ended as (
  delete from {schema}.halted_keys h
   using unnest($retried_groups::text[], $retried_orders::text[], $retried_jobs::bigint[]) as r (group_name, order_name, job_id)
   where h.queue = $queue::text and h.group_name = r.group_name and h.order_name = r.order_name and h.job_id = r.job_id
)
insert into {schema}.halted_keys (queue, group_name, order_name, job_id)
select $queue, f.* from unnest($failed_groups::text[], $failed_orders::text[], $failed_jobs::bigint[]) as f
    on conflict do nothing
