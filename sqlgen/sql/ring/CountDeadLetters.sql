-- Counts the slot's failures inside the floor that belong to queues that keep dead letters. Usually no queue does, and the
-- slot isn't read.
--
-- @param $cutoff timestamptz
-- @return lane_id bigint, failures bigint: by lane.
select d.lane_id, count(*) as failures
  from {schema}.done_entries_{slot} d
 where (select exists (select from {schema}.dead_letter_queues)) and {is_carried}
 group by d.lane_id
having (select true
          from {schema}.queue_lanes l
          join {schema}.dead_letter_queues q on q.queue = l.queue
         where l.lane_id = d.lane_id)
 order by d.lane_id
