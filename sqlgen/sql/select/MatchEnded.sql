-- Finds the rows of those jobs that failed or were cancelled by $until, or at any time if that is NULL. The subquery hides the ids
-- from the planner, which would estimate each of them for each partition.
--
-- @param $jobs bigint[], $until timestamptz
-- @return job_id bigint, lane_id bigint, lane_seq bigint
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id = any ((select $jobs::bigint[])::bigint[]) and d.state in ('failed', 'cancelled')
   and (d.finalized_at > $until::timestamptz) is not true
 order by d.job_id, d.lane_id, d.lane_seq
