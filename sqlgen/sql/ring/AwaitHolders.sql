-- Finds out whether Exclude.sql and Truncate.sql would get their locks now. A request for them waits only for their current holders, because later
-- transactions queue behind it, so this waits for the same transactions. It requests no lock: that would stall claims, and
-- standbys would replay it.
--
-- SIReadLock blocks nothing, and outlives its transaction. A prepared transaction has no process id. A role that may not sleep
-- skips the check.
--
-- A script without an answer; fails with lock_not_available (55P03) if a holder stays for {timeout_ms} ms.
do {quote}
declare
  ends_at  timestamptz := clock_timestamp() + interval '{timeout_ms} ms';
  children oid[] := array(
    select part.oid
      from (values {children}) as w (place, name)
      join pg_class c on c.oid = format('%I.%I', {schema_name}, w.name)::regclass
     cross join lateral {table_parts}
     union all
    select to_regclass(format('%I.dump_guard', {schema_name})));
  holders  text[];
  is_late  boolean := false;
begin
  loop
    select array_agg(l.virtualtransaction) into holders
      from pg_locks l
     where l.locktype = 'relation' and l.relation = any (children) and l.granted and l.mode <> 'SIReadLock'
       and l.database = (select d.oid from pg_database d where d.datname = current_database())
       and l.pid is distinct from pg_backend_pid()
       and (holders is null or l.virtualtransaction = any (holders));
    exit when holders is null or not has_function_privilege('pg_sleep(float8)', 'execute');
    if is_late then
      raise lock_not_available using message = 'a prune is postponed, because another transaction uses its slot';
    end if;
    perform pg_sleep(0.005);
    is_late := clock_timestamp() >= ends_at;
  end loop;
end
{quote}
