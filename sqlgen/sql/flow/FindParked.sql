-- Finds a page of a queue's parked jobs, and recomputes their keys.
--
-- @param $queue text
-- @param $group_by text, $order_by text: the arguments to group and order by, or NULL.
-- @param $after bigint: only jobs after this one.
-- @param $limit bigint, $bytes_max bigint: jobs and bytes at most.
-- @return job_id bigint, lane_id bigint, group_name text, order_name text, is_last_attempt boolean, is_expired boolean, bytes bigint: by job.
with found as materialized (
  select r.*, sum({weight}) over (order by r.job_id rows unbounded preceding) as bytes_so_far, {weight} as bytes
    from (select r.*
            from {schema}.queue_lanes l
           cross join lateral (
             select r.job_id, r.lane_id, r.args, r.payload, r.attempt >= r.max_attempts - 1 as is_last_attempt, {is_expired} as is_expired
               from {schema}.deferred_jobs r
              where r.lane_id > 0 and r.lane_id between l.lane_id and l.lane_id and r.run_at = {parked_at} and r.job_id > $after::bigint
              order by r.lane_id, r.run_at, r.job_id
              limit (select $limit::bigint)) as r
           where l.queue = $queue
           order by r.job_id
           limit (select $limit::bigint)) as r
)
select r.job_id, r.lane_id, f.group_name, f.order_name, r.is_last_attempt, r.is_expired, r.bytes
  from (select r.* from found r where r.bytes_so_far <= $bytes_max::bigint or r.bytes_so_far = r.bytes offset 0) as r
 cross join (select $group_by::text as group_by, $order_by::text as order_by) as k
 cross join {flow_keys}
 order by r.job_id
