-- Reads what the stored jobs among the distinct ids $jobs are. Their rows are found as in leaf/job_place.sql. A narrow row
-- of history has no created_at, so its ready row is used.
--
-- @param $jobs bigint[]
-- @return job_id bigint, kind text, state text, created_at timestamptz: by id.
with described as materialized (
  select j.job_id, b.kind, {schema}.job_state(j.job_id) as state, b.created_at
    from unnest($jobs::bigint[]) as j (job_id)
   cross join lateral (
     (select d.kind, d.created_at from {schema}.done_entries d
       where d.job_id = j.job_id and d.created_at is not null
       order by d.lane_seq desc limit 1)
      union all
     (select d.kind, d.created_at from {deferred_by_id}
       where d.job_id between j.job_id and j.job_id
       order by d.job_id limit 1)
      union all
     (select r.kind, r.created_at from {schema}.ready_entries r
       where r.moved_job_id = j.job_id
       order by r.lane_seq desc limit 1)
      union all
    (select r.kind, r.created_at
       from {schema}.queue_lanes l
      cross join lateral (select r.kind, r.created_at from {schema}.ready_entries r
                           where r.lane_id = l.lane_id and r.lane_seq = j.job_id and r.moved_job_id is null
                          offset 0) as r
      order by r.created_at)
      limit 1) as b
)
select d.job_id, d.kind, d.state, d.created_at from described d where d.state is not null order by d.job_id
