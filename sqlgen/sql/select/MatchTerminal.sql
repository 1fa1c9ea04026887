-- Finds rows of retryable history, oldest job first. One variant for named jobs, and one for a filter.
--
-- @return job_id bigint, lane_id bigint, lane_seq bigint

-- [jobs] Failed or cancelled.
-- @param $jobs bigint[], $after bigint, $limit bigint
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id = any ($jobs) and d.job_id > $after and d.state in ('failed', 'cancelled')
 order by d.job_id, d.lane_id, d.lane_seq
 limit $limit

-- [filter]
-- @param {unfit_waiting}, $after bigint, $limit bigint, $state text
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id > $after
   -- As in ListJobs: conditions of their own would make the planner read and sort all history for each piece.
   and d.state <> 'completed'
   and case when d.state <> $state or {unfit_ended} then false
            else $queue::text is null
              or d.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)) end
 order by d.job_id, d.lane_id, d.lane_seq
 limit $limit
