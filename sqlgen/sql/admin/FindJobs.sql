-- Finds jobs in all states by reading their bodies, without history or evidence. One snapshot covers every table that can hold a
-- body, so a job that moves is never missed. Ready rows outlive their jobs: the caller loads each result.
--
-- $1 and $2 bigint: only ids between these two. $3 bigint: rows at most. $4 to $13: see leaf/fits_query.sql.
-- Columns, highest first: job_id bigint.
with bodies as not materialized (
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key
    from {schema}.ready_entries r
   where r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where $4::text is null or l.queue = $4))
     and r.lane_seq > $1::bigint and r.lane_seq < $2::bigint and r.moved_job_id is null
   union all
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key
    from {schema}.ready_entries r
   where r.moved_job_id > $1 and r.moved_job_id < $2
   union all
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key
    from {schema}.deferred_jobs r
   where r.job_id > $1 and r.job_id < $2
   union all
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key
    from {schema}.done_entries r
   where r.job_id > $1 and r.job_id < $2 and r.args is not null
),
-- A key's digest includes its job's kind.
keys as materialized (
  select t.key, d.digest, (select k.job_id from {schema}.job_keys k where k.key = d.digest) as holder
    from (select distinct r.kind from bodies r where coalesce($10::text, $11::text) is not null and ($5::text is null or r.kind = $5)) as n
   cross join unnest(array[$10, $11]) as t (key)
   cross join lateral (select sha256(convert_to(n.kind || chr(10) || t.key, 'UTF8')) as digest) as d
)
select c.job_id
  from (select distinct r.job_id from bodies r where {fits_query} order by r.job_id desc offset 0) as c
 -- A retry may have replaced the args, and a move the queue: the newest body decides.
 where coalesce((select {fits_query} is true
                   from (select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, null::bigint as lane_seq
                           from {schema}.deferred_jobs r where r.job_id = c.job_id
                          union all
                         select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, null
                           from {schema}.done_entries r where r.job_id = c.job_id and r.args is not null
                          union all
                         select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.lane_seq
                           from {schema}.ready_entries r where r.moved_job_id = c.job_id
                          order by lane_seq desc nulls first
                          limit 1) as r), true)
 order by c.job_id desc
 limit $3::bigint
