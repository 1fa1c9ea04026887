-- Deletes those of the jobs $jobs that are parked, except one that is in the lane at its place in $lanes: `taken`.
-- Waits for a row that another session is deleting.
taken as (
  delete from {schema}.deferred_jobs j
   where j.ctid = any (array(select d.ctid
                               from unnest((select $jobs::bigint[])) with ordinality as a (job_id, place)
                              cross join lateral (select d.ctid, d.flow_queue, d.lane_id from {deferred_by_id}
                                                   where d.job_id between a.job_id and a.job_id
                                                   order by d.job_id limit 1) as d
                              where d.flow_queue is not null and d.lane_id is distinct from ($lanes::bigint[])[a.place]))
  returning j.*
)
