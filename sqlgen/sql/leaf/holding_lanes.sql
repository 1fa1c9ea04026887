-- The lanes that have an unclaimed row in their `stretches`.
select distinct s.lane_id
               from stretches s
               join spent p on p.lane_id = s.lane_id
              cross join lateral (
                select from {schema}.ready_entries r
                 where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
                   and not p.positions @> r.lane_seq
                 order by r.lane_seq
                 limit 1) as found
