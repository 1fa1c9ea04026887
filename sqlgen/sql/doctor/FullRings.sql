-- Looks for rings other than the job ring that have no free slot. That is normal for a moment after a rotation.
with {ring_slots}
select s.ring, (extract(epoch from s.opened_at) * 1000000)::bigint as since_us
  from slots s
 where s.ring <> 'queue' and s.state = 'open' and s.opened_at < clock_timestamp() - interval '10 min'
   and not exists (select from slots f where f.ring = s.ring and f.state = 'pruned')
