-- Makes a dump fail if a prune overtakes it (docs/internals/storage.md#yielding-to-backups). Part of functions.sql, whose rules apply.
--
-- TRUNCATE is not MVCC-safe, so a dump with an older snapshot finds the truncated tables empty. That dump also has the old OID of
-- this view, and fails when it asks for the view's definition. The name and the definition stay, so schema dumps don't change.
create or replace function {schema}.fail_older_dumps() returns void
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if to_regclass(format('%I.dump_guard', {schema_name})) is not null then
    drop view {schema}.dump_guard;
  end if;
  create view {schema}.dump_guard as select 'Each prune recreates this view, so that a dump that would lack jobs fails.' as purpose;
exception
  -- A concurrent GRANT on the view causes an internal error.
  when lock_not_available or transaction_rollback or internal_error then
    raise;
  -- For example, an event trigger forbids DDL. Without prunes, the disk would fill up.
  when others then
    raise warning 'cannot recreate the view %.dump_guard, so take dumps under `awa hold-pruning`: %', quote_ident({schema_name}), sqlerrm
      using errcode = 'AWA12';
end
{quote};
