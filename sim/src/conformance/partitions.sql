-- Attaches exactly the partitions whose slots are in their rings. Most of a statement's time goes into planning and locking
-- partitions, and histories use small rings. A row that is routed to a slot outside its ring fails at once.
do $$
declare
  change text;
begin
  for change in
    with slots (key, slot) as (
      select 'ready_slot', slot from conformance.queue_ring_slots union all
      select 'ready_slot', slot from conformance.dead_letter_ring_slots union all
      select 'lease_slot', slot from conformance.lease_ring_slots union all
      select 'claim_slot', slot from conformance.claim_ring_slots
    )
    select format(case when child.relispartition then 'alter table %s detach partition %s'
                       else 'alter table %s attach partition %s for values in (%s)' end,
                  parent.oid::regclass, child.oid::regclass, s.slot)
      from pg_class parent
      join pg_class child on child.relnamespace = parent.relnamespace and child.relkind = 'r'
                         and substring(child.relname from '^(.*)_\d+$') = parent.relname
      left join slots s on child.relname = parent.relname || '_' || s.slot
                       and pg_get_partkeydef(parent.oid) = format('LIST (%s)', s.key)
     where parent.relnamespace = 'conformance'::regnamespace and parent.relkind = 'p'
       and child.relispartition <> (s.slot is not null)
  loop
    execute change;
  end loop;
end
$$;
