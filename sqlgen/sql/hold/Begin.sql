-- Begins a transaction that keeps every table from being truncated, by any release or by VACUUM. It locks the registry's
-- tables in its order, with their partitions, and skips the tables that an older schema lacks. It waits for truncations that are under way.
--
-- The transaction has neither an id nor a snapshot, so it delays no vacuum. The server ends it after {lease_s} s without a
-- statement. FindReaders.sql recognises its name. transaction_timeout exists since PostgreSQL 17.
begin isolation level read committed, read only;
set local search_path = '';
set local application_name = 'awa hold-pruning';
set local idle_in_transaction_session_timeout = '{lease_s}s';
select case when current_setting('transaction_timeout', true) is not null
            then set_config('transaction_timeout', '0', true) end;
do {quote}
declare
  tables text;
begin
  if pg_is_in_recovery() then
    raise exception 'this server is a standby: hold pruning on the primary, and name the standby separately'
      using errcode = '55000';
  end if;
  select string_agg(format('%I.%I', {schema_name}, t.name), ', ' order by t.place) into tables
    from unnest(array[{own_tables}]) with ordinality as t (name, place)
   -- Every release has ready_entries, so the lock fails where there is no installation.
   where t.name = 'ready_entries' or to_regclass(format('%I.%I', {schema_name}, t.name)) is not null;
  execute format('lock table %s in access share mode', tables);
end
{quote}
