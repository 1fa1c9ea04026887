-- Measures the contents of each slot of the lease or the claim ring, by slot: a prune drops all
-- rows and carries none. {first} is the table that a row is written to first. Outcomes delete leases, and only a
-- prune reclaims their space, so a lease slot is worth pruning even if no row is live.
--
-- @return {ObserveLoads}
select s.slot, size.bytes,
       (select true from {schema}.{first} f where f.{ring}_slot = s.slot limit 1) is true
         or '{ring}' = 'lease' and pg_relation_size(to_regclass(format('%I.%I', {schema_name}, '{first}_' || s.slot))) > 0
         as has_droppable,
       0::bigint as droppable_hint, 0::bigint as carried_hint, 0::bigint as dead_bytes,
       null::timestamptz as newest_fact_at
  from {schema}.{ring}_ring_slots s
 cross join lateral (
   select sum(pg_total_relation_size(to_regclass(format('%I.%I', {schema_name}, t.name || '_' || s.slot))))::bigint
            as bytes
     from (values {tables}) as t (name)) as size
 order by s.slot
