-- Gives one database of the suite's private server a clock that can be set. It runs before the migration, because column
-- defaults and views bind their functions when they are created.
--
-- The sequence holds microseconds since 1970, or 0 for the real time. Every snapshot sees a sequence's latest value.
create sequence public.test_clock minvalue 0;
-- Setting a logged sequence uses a transaction id, and later snapshots would differ from the World's. PostgreSQL 14 has no
-- syntax for an unlogged one.
update pg_class set relpersistence = 'u' where oid = 'public.test_clock'::regclass;
select setval('public.test_clock', 0);
grant select on public.test_clock to public;
do $$
declare
  name text;
begin
  foreach name in array array['now', 'statement_timestamp', 'clock_timestamp'] loop
    execute format('alter function pg_catalog.%s() rename to real_%1$s', name);
    execute format($create$
      create function pg_catalog.%s() returns timestamptz language plpgsql %s as $body$
      begin
        return coalesce(timestamptz 'epoch' + nullif(pg_sequence_last_value('public.test_clock'), 0) * interval '1 us',
                        pg_catalog.real_%1$s());
      end $body$ $create$, name, case name when 'clock_timestamp' then 'volatile' else 'stable' end);
  end loop;
end
$$;
