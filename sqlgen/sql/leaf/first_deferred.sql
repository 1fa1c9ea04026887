-- The first deferred job of each lane, at one index probe per lane that has any. Needs WITH RECURSIVE.
heads as (
  (select d.lane_id, d.run_at, d.job_id
     from {schema}.deferred_jobs d
    where d.lane_id >= 1
    order by d.lane_id, d.run_at, d.job_id
    limit 1)
  union all
  select n.*
    from heads h
   cross join lateral (
     select d.lane_id, d.run_at, d.job_id
       from {schema}.deferred_jobs d
      where d.lane_id > 0 and d.lane_id > h.lane_id
      order by d.lane_id, d.run_at, d.job_id
      limit 1) as n
)
