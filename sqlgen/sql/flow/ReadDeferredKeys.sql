-- Computes the keys of the deferred and parked jobs among the distinct ids $jobs, from the arguments $group_by and
-- $order_by, which may be NULL.
--
-- @param $jobs bigint[], $group_by text, $order_by text
-- @return job_id bigint, lane_id bigint, group_name text, order_name text: by job.
select r.job_id, r.lane_id, f.group_name, f.order_name
  from unnest((select $jobs::bigint[])) as n (job_id)
 cross join lateral (select d.job_id, d.lane_id, d.args from {deferred_by_id}
                      where d.job_id between n.job_id and n.job_id order by d.job_id limit 1) as r
 cross join (select $group_by::text as group_by, $order_by::text as order_by) as k
 cross join {flow_keys}
 order by r.job_id
