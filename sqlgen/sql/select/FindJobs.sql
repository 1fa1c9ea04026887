-- Finds jobs in all states by reading their bodies, without history or evidence. One snapshot covers every table that can hold a
-- body, so a job that moves is never missed. Ready rows outlive their jobs: the caller loads each result.
--
-- @param $queue text, $kind text, {fits_content}, $low bigint, $high bigint, $limit bigint
-- @return job_id bigint: highest first.
with bodies as not materialized (
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease
    from {schema}.ready_entries r
   where r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where $queue::text is null or l.queue = $queue))
     and r.lane_seq > $low::bigint and r.lane_seq < $high::bigint and r.moved_job_id is null
   union all
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease
    from {schema}.ready_entries r
   where r.moved_job_id > $low and r.moved_job_id < $high
   union all
  (select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease
     from {deferred_range}
    where r.job_id > $low and r.job_id < $high
    order by r.job_id)
   union all
  select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease
    from {schema}.done_entries r
   where r.job_id > $low and r.job_id < $high and r.args is not null
),
-- Replaces `named_keys` in the predicate, so that digests are computed for each kind instead of each job.
keys as materialized (
  select k.*
    from (select distinct r.kind from bodies r where coalesce($key::text, $word::text) is not null and (r.kind <> $kind) is not true) as r
   cross join lateral {digests} as k
)
select c.job_id
  from (select distinct r.job_id from bodies r
         where (r.kind <> $kind) is not true and {fits_content}
           and ($queue::text is null or r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)))
         order by r.job_id desc offset 0) as c
 -- A retry may have replaced the args, and a move the queue: the newest body decides.
 where coalesce((select {fits_content}
                        and ($queue::text is null or r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)))
                   from (select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease, null::bigint as lane_seq
                           from (select d.* from {deferred_by_id} where d.job_id between c.job_id and c.job_id order by d.job_id limit 1) as r
                          union all
                         select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease, null
                           from {schema}.done_entries r where r.job_id = c.job_id and r.args is not null
                          union all
                         select r.job_id, r.lane_id, r.kind, r.args, r.payload, r.unique_key, r.run_lease, r.lane_seq
                           from {schema}.ready_entries r where r.moved_job_id = c.job_id
                          order by lane_seq desc nulls first
                          limit 1) as r), true)
 order by c.job_id desc
 limit $limit::bigint
