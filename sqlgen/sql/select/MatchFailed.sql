-- Finds failed jobs that are not dead letters, oldest job first, in the same way as MatchTerminal.sql.
--
-- It takes only $jobs if $by_id. Dead letters begin at $first_slot.
--
-- @param {unfit_waiting}, $after bigint, $limit bigint, $by_id boolean, $jobs bigint[], $first_slot int
-- @return job_id bigint, lane_id bigint, lane_seq bigint
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id > $after and d.ready_slot < $first_slot
   and (not $by_id::boolean or d.job_id = any ($jobs::bigint[]))
   and d.state <> 'completed'
   and case when d.state <> 'failed' or {unfit_ended} then false
            else $queue::text is null
              or d.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)) end
 order by d.job_id, d.lane_id, d.lane_seq
 limit $limit
