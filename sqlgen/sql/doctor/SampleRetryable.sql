-- Reads the errors of retryable jobs in the queue {queue}, or in all queues if that is ''. If {fraction} is below 1, it takes a
-- uniform sample of that size, or of 4,000 pages if that is less. Otherwise it looks among the 50,000 deferred jobs that are due
-- first, or among as many of each of the queue's lanes.
with lanes as materialized (
  select l.lane_id from {schema}.queue_lanes l where l.queue = {queue}
),
found as (
  select d.lane_id, d.state, d.kind, d.payload
    from {schema}.deferred_jobs d tablesample system (
           (select 100 * least({fraction}, 4000 * 8192.0 / greatest(pg_relation_size(to_regclass(format('%I.deferred_jobs', {schema_name}))), 1)))
         ) repeatable (0)
   where {fraction} < 1 and ({queue} = '' or d.lane_id = any (array(select lane_id from lanes)))
   union all
  (select d.lane_id, d.state, d.kind, d.payload
     from {schema}.deferred_jobs d
    where {fraction} >= 1 and {queue} = ''
    order by d.run_at, d.job_id
    limit 50000)
   union all
  select d.*
    from lanes l
   cross join lateral (select d.lane_id, d.state, d.kind, d.payload
                         from {schema}.deferred_jobs d
                        where d.lane_id > 0 and d.lane_id between l.lane_id and l.lane_id
                        order by d.lane_id, d.run_at, d.job_id
                        limit 50000) as d
   where {fraction} >= 1
)
select (select l.queue from {schema}.queue_lanes l where l.lane_id = d.lane_id) as queue, d.kind,
       coalesce(d.payload #>> '{errors,-1,detail}', d.payload #>> '{errors,-1,error}', '') as error
  from found d
 where d.state = 'retryable'
 limit 20000
