-- Reads the errors of about {fraction} of the failed jobs in the queue {queue}, or in all queues if that is ''. The sample is
-- uniform, and smaller if it would exceed 4,000 pages.
select l.queue, d.kind, coalesce(b.payload #>> '{errors,-1,detail}', b.payload #>> '{errors,-1,error}', '') as error
  from (select d.*
          from {schema}.done_entries d tablesample system (
                 (select 100 * least({fraction}, 4000 * 8192.0 / greatest(sum(pg_relation_size(p.relid)), 1))
                    from pg_partition_tree(to_regclass(format('%I.done_entries', {schema_name}))) as p)) repeatable (0)
         where d.state = 'failed'
           and ({queue} = '' or d.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = {queue})))
        offset 0) as d
 cross join lateral (select l.queue from {schema}.queue_lanes l where l.lane_id = d.lane_id offset 0) as l
  left join lateral {body} on true
