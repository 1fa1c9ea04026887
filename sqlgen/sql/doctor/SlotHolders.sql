-- Looks for vacuums of sealed slots, and for any transaction that has locked a sealed slot of a ring without a free slot.
-- {ring_tables}: ring, partitioned table.
with {ring_slots}, {table_holders}
select s.ring, array_agg(distinct s.slot) as slots, r.is_full, h.virtualtransaction as transaction, h.pid, h.gid,
       bool_or(h.is_vacuum) as is_vacuum
  from slots s
  join (select f.ring, bool_and(f.state <> 'pruned') as is_full from slots f group by f.ring) as r on r.ring = s.ring
  join (values {ring_tables}) as t (ring, name) on t.ring = s.ring
  join holders h on h.relname = t.name || '_' || s.slot
 where s.state = 'sealed' and (h.is_vacuum or r.is_full)
 group by s.ring, r.is_full, h.virtualtransaction, h.pid, h.gid
 order by s.ring, h.pid, h.gid
