-- Finds the lanes that have an unclaimed visible row above their floor, in one slot. The result only counts if the ring's state
-- is still the expected one, which the caller checks: the sequences are read after the snapshot (leaf/stays.sql).
--
-- If a sample is due, the transaction takes an id after it has read the sequences. Losing that commit in a crash does no harm, so
-- it waits for neither the disk nor a standby.
--
-- It is sent without BEGIN, so it rejects a read-only server itself.
--
-- A lane without new rows costs one index probe. Rows are locked before evidence, as in a prune.
--
-- @param $lanes bigint[], $floors bigint[]: a lane whose floor is NULL is not searched.
-- @param $segment bigint, $strays bigint: the expected values of those sequences, or NULL.
-- @param $sample_from bigint: the position at which a sample is due.
-- @return {PollLanes}
-- @return position bigint, slot int, generation bigint, strays bigint: as in ReadPosition.sql.
-- @return xid bigint: or NULL.
select pg_current_snapshot()::text as seen,
       array(select l.lane_id
               from unnest($lanes::bigint[], $floors::bigint[]) as l (lane_id, floor)
              cross join lateral (
                select r.lane_seq
                  from {schema}.ready_entries{in_slot} r
                 where r.lane_id = l.lane_id and r.lane_seq > l.floor
                 order by r.lane_seq
                 limit 1) as f
              cross join lateral (
                select greatest(f.lane_seq - 1, max(e.spent_to)) as position, range_agg(e.range) as positions
                  from (select e.spent_to, unnest(e.ranges) as range
                          from {schema}.ready_claim_attempt_batches{in_slot} e
                         where e.lane_id = l.lane_id and e.last_seq >= f.lane_seq) as e) as spent
              cross join lateral (
                select from {schema}.ready_entries{in_slot} r
                 where r.lane_id = l.lane_id and r.lane_seq > spent.position and spent.positions @> r.lane_seq is not true
                 order by r.lane_seq
                 limit 1) as waiting
              where l.lane_id <> all (s.paused)
              order by l.lane_id) as holding,
       s.paused, s.position, (s.segment % 1024)::int as slot, s.segment / 1024 as generation, s.strays,
       case when s.position < $sample_from::bigint and s.segment = $segment::bigint and s.strays = $strays::bigint then null
            when set_config('synchronous_commit', 'off', true) is not null then pg_current_xact_id()::text::bigint end as xid
  from (select {last_position} as position,
               coalesce(pg_sequence_last_value({open_segment_seq}),
                        case when has_sequence_privilege({open_segment_seq}, 'select, usage') then 0 else currval({open_segment_seq}) end) as segment,
               coalesce(pg_sequence_last_value({strays_seq}),
                        case when has_sequence_privilege({strays_seq}, 'select, usage') then 0 else currval({strays_seq}) end) as strays,
               array(select distinct l.lane_id
                       from {held_queues} as p
                      cross join lateral (select l.lane_id from {schema}.queue_lanes l
                                           where p.queue in ('', l.queue) and l.lane_id = any ($lanes::bigint[])
                                          offset 0) as l
                      order by l.lane_id) as paused
        offset 0) as s
 where {is_read_committed} and {is_writable}
