-- Finds rows of retryable history, oldest job first. One variant for named jobs, and one for a filter.
--
-- Columns: job_id bigint, lane_id bigint, lane_seq bigint.

-- [jobs] $1 bigint[]: the jobs. $2 bigint: only jobs beyond this one. $3 bigint: rows at most. Failed or cancelled.
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id = any ($1) and d.job_id > $2 and d.state in ('failed', 'cancelled')
 order by d.job_id, d.lane_id, d.lane_seq
 limit $3

-- [filter] $1 text: only this queue, NULL for all. $2 to $5: as `unfit_ended` says. $6 bigint: only jobs beyond this one. $7 bigint:
-- rows at most. $8 text: the state.
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id > $6
   -- As in ListJobs: conditions of their own would make the planner read and sort all history for each piece.
   and d.state <> 'completed'
   and case when d.state <> $8 or {unfit_ended} then false
            else $1::text is null
              or d.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $1)) end
 order by d.job_id, d.lane_id, d.lane_seq
 limit $7
