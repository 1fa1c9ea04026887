-- Finds failed jobs that are not dead letters, oldest job first, in the same way as MatchTerminal.sql.
--
-- $1 text: only this queue, NULL for all. $2 to $5: as `unfit_ended` says. $6 bigint: only jobs beyond this one. $7 bigint: rows at
-- most. $8 boolean: whether to take only the jobs in $9 bigint[]. $10 int: the first slot of dead letters.
-- Columns: job_id bigint, lane_id bigint, lane_seq bigint.
select d.job_id, d.lane_id, d.lane_seq
  from {schema}.done_entries d
 where d.job_id > $6 and d.ready_slot < $10
   and (not $8::boolean or d.job_id = any ($9::bigint[]))
   and d.state <> 'completed'
   and case when d.state <> 'failed' or {unfit_ended} then false
            else $1::text is null
              or d.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $1)) end
 order by d.job_id, d.lane_id, d.lane_seq
 limit $7
