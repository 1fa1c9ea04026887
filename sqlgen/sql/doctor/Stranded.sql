-- Looks for parked jobs whose queue has lost its row in queue_limits, as by a manual delete. No claim serves them.
select l.queue, min(d.job_id) as job
  from {schema}.queue_lanes l
 cross join lateral (select d.job_id
                       from {schema}.deferred_jobs d
                      where d.lane_id > 0 and d.lane_id between l.lane_id and l.lane_id and d.run_at = {parked_at}
                      order by d.lane_id, d.run_at, d.job_id
                      limit 1) as d
 where not exists (select from {schema}.queue_limits q where q.queue = l.queue)
 group by l.queue
 order by l.queue
