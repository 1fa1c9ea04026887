-- Looks for an unclaimed row in the slot: a ready row of any generation that no evidence of the
-- slot covers (docs/internals/claim-protocol.md, G5). Each gap in a lane's evidence is one index probe, so the
-- cost grows with lanes and with gaps above the position up to which the evidence says that the
-- lane is spent, not with rows. Under ExcludeWriters a miss stays a miss.
--
-- @return held_by bigint: the smallest such position, or NULL.
with recursive {pending}
select min(found.lane_seq) as held_by
  from stretches s
  join spent p on p.lane_id = s.lane_id
 cross join lateral (
   select r.lane_seq
     from {schema}.ready_entries_{slot} r
    where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
      and not p.positions @> r.lane_seq
    order by r.lane_seq
    limit 1) as found
