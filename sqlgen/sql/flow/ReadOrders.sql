-- Reads ordering keys, and for some searches the head and its successor.
--
-- A head that is not running is deferred, or back in a lane as a moved row. One snapshot covers both tables, so a job that is
-- promoted meanwhile is never missed. A head that was retried by hand has left, also once new args have parked it under another
-- key. A successor that is being cancelled is found, and not skipped: that may roll back.
--
-- A deferred dependant whose parents have not all succeeded has left too, because they may be behind it.
--
-- @param $queue text
-- @param $groups text[], $orders text[]: the ordering keys.
-- @param $searches boolean[]: whether to search. Only programs of v063 pass false, through cached_orders.
-- @param $uses_notes boolean: whether to search the keys of noted_keys.sql too.
-- @return group_name text, order_name text: ascending.
-- @return head bigint, running bigint, after_number bigint: NULL for a halted key without jobs.
-- @return head_has_left boolean
-- @return halted_by bigint: the job whose failure has halted the key, 0 for a pause, or NULL.
-- @return job_id bigint, lane_id bigint, flow_number bigint, is_last_attempt boolean, is_expired boolean, bytes bigint: of the successor, or NULL.
with lanes as materialized (select array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue) as ids),
has_halts as materialized (select exists (select from {schema}.halted_keys h where h.queue = $queue) as is_true),
found as materialized (
  select k.group_name collate "C" as group_name, k.order_name collate "C" as order_name, o.head, o.running, o.after_number, h.halted_by,
         case when not k.searches then false
              when (select case when d.flow_queue is null and (
                                  select true from {schema}.needs n
                                   where n.job_id between d.job_id and d.job_id and n.gates
                                     and (select p.outcome is distinct from 'completed' from {schema}.promises p where p.job_id = n.on_job and p.name = '')
                                   order by n.job_id limit 1) then null
                                when d.flow_queue is null or (d.flow_group, d.flow_order) = (o.group_name, o.order_name) then d.lane_id end
                      from {deferred_by_id}
                     where d.job_id between o.head and o.head order by d.job_id limit 1) = any ((select ids from lanes)::bigint[])
              then false
              else not exists (
                select from (select r.ready_slot, r.lane_id, r.lane_seq from {schema}.ready_entries r
                              where r.moved_job_id = o.head and r.rejoins is null offset 0) as r
                 where r.lane_id = any ((select ids from lanes)::bigint[])
                   and not exists (select from {schema}.ready_claim_attempt_batches e
                                    where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id and e.last_seq >= r.lane_seq
                                      and e.ranges @> r.lane_seq
                                   offset 0))
         end as head_has_left
    from (select * from unnest((select $groups::text[]), $orders::text[], $searches::boolean[])
           union all
          select distinct n.group_name, n.order_name, true from {noted_keys} where $uses_notes::boolean and n.order_name is not null)
         as k (group_name, order_name, searches)
    left join lateral (select o.* from {schema}.flow_orders o
                        where o.queue = $queue and o.group_name = k.group_name and o.order_name = k.order_name
                        order by o.revision desc limit 1) as o on true
    left join lateral (select h.job_id as halted_by from {schema}.halted_keys h
                        where (select s.is_true from has_halts s)
                          and h.queue = $queue and h.group_name = k.group_name and h.order_name = k.order_name
                        order by h.job_id desc limit 1) as h on true
   where o.head is not null or h.halted_by is not null
)
select o.group_name, o.order_name, o.head, o.running, o.after_number, o.head_has_left, o.halted_by,
       s.job_id, s.lane_id, s.flow_number, s.is_last_attempt, s.is_expired, s.bytes
  from found o
  left join lateral (select r.job_id, r.lane_id, r.flow_number, r.attempt >= r.max_attempts - 1 as is_last_attempt,
                            {is_expired} as is_expired, {weight} as bytes
                       from {schema}.deferred_jobs r
                      where o.head_has_left and r.flow_queue = $queue and r.flow_group = o.group_name and r.flow_order = o.order_name
                        and r.flow_priority is null and r.flow_number > o.after_number
                      order by r.flow_number limit 1) as s on true
 order by o.group_name, o.order_name
