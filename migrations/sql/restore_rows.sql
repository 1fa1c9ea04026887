-- Puts back the rows that say which slot of each ring is open, and whether counters can be trusted. Where a ring's list
-- of slots is gone, each of its tables must be empty: nothing else says which slots hold rows.
do {quote}
declare
  ring      record;
  present   record;
  part      regclass;
  has_rows  boolean;
begin
  for ring in
    -- A generation that no row bears, whoever wrote it.
    select 'queue' as name, 0 as first, 16 as slots,
           coalesce(pg_sequence_last_value({open_segment_seq}), 0) / 1024 + 1 as generation
     union all
    select r.name, r.first, 8, 1 from (values ('lease', 0), ('claim', 0), ('dead_letter', 100)) as r (name, first)
  loop
    execute format('select exists (select from %I.%I)', {schema_name}, ring.name || '_ring_slots') into has_rows;
    if not has_rows then
      for part in
        select i.inhrelid
          from pg_inherits i
          join pg_class c on c.oid = i.inhparent and c.relkind = 'p'
          join pg_class s on s.oid = i.inhrelid
         where c.relnamespace = to_regnamespace({schema_literal})
           -- quote_all_identifiers adds quotes.
           and replace(pg_get_partkeydef(c.oid), '"', '')
               = format('LIST (%s_slot)', case when ring.name in ('queue', 'dead_letter') then 'ready' else ring.name end)
           -- Slots of dead letters are in the queue ring's tables.
           and (substring(s.relname from '[0-9]+$')::int >= 100) = (ring.first = 100)
      loop
        execute format('select exists (select from %s)', part) into has_rows;
        if has_rows then
          raise exception '%', format('%1$s_ring_slots is empty and %2$s is not: restore %1$s_ring_state and %1$s_ring_slots '
                                      'from a backup, or truncate all tables but schema_migrations, and migrate again',
                                      ring.name, part)
            using errcode = '55000';
        end if;
      end loop;
      execute format('select max(current_slot) as slot, max(generation) as generation, max(slot_count) as slots from %I.%I',
                     {schema_name}, ring.name || '_ring_state') into present;
      execute format(
        'insert into %I.%I (slot, generation, state) '
        'select s, case s when $1 then $2 else 0 end, case s when $1 then ''open'' else ''pruned'' end '
        'from generate_series($4, $4 + $3 - 1) as s', {schema_name}, ring.name || '_ring_slots')
        using coalesce(present.slot, ring.first), coalesce(present.generation, ring.generation), coalesce(present.slots, ring.slots),
              ring.first;
    end if;
    execute format(
      'insert into %1$I.%2$I (current_slot, generation, slot_count) '
      'select s.slot, s.generation, (select count(*) from %1$I.%3$I) from %1$I.%3$I s '
      'where s.state = ''open'' and not exists (select from %1$I.%2$I)',
      {schema_name}, ring.name || '_ring_state', ring.name || '_ring_slots');
    execute format('select exists (select from %I.%I)', {schema_name}, ring.name || '_ring_state') into has_rows;
    if not has_rows then
      raise exception '%', format('%1$s_ring_state is empty and no row of %1$s_ring_slots is open: restore both from a backup',
                                  ring.name)
        using errcode = '55000';
    end if;
  end loop;

  -- Programs that are connected remember lanes that are gone. TRUNCATE can have set their numbers back: no new lane gets
  -- one of them, or its jobs would be another queue's.
  perform setval(format('%I.queue_lanes_lane_id_seq', {schema_name})::regclass,
                 greatest(pg_sequence_last_value(format('%I.queue_lanes_lane_id_seq', {schema_name})::regclass),
                          (extract(epoch from clock_timestamp()) * 1000000)::bigint))
    where not exists (select from {schema}.queue_lanes);

  -- Counters of history that is there may lack what was truncated: `awa rebuild-counts` counts it anew.
  insert into {schema}.terminal_count_trust (trusted)
  select not exists (select from {schema}.done_entries) and not exists (select from {schema}.queue_terminal_count_deltas)
     and not exists (select from {schema}.queue_terminal_live_counts)
   where not exists (select from {schema}.terminal_count_trust);

  -- Only programs of v063 read it: see v064.sql.
  insert into {schema}.activations (protocol) select 1 where not exists (select from {schema}.activations);

  insert into {schema}.schema_home (database)
  select null
   where not exists (select from {schema}.schema_home)
     and not exists (select from {schema}.ready_entries) and not exists (select from {schema}.deferred_jobs);
end
{quote}
