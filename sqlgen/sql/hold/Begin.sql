-- Begins a transaction that keeps every table from being truncated, by any release or by VACUUM. {tables}: the registry's
-- tables, in its order; their partitions are locked with them. It waits for truncations that are under way.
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
begin
  if pg_is_in_recovery() then
    raise exception 'this server is a standby: hold pruning on the primary, and name the standby separately'
      using errcode = '55000';
  end if;
end
{quote};
lock table {tables} in access share mode
