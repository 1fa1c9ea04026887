-- Standbys and moved databases. Part of functions.sql, whose rules apply.

-- Makes the commit wait for the synchronous standby, even if the transaction changes nothing.
--
-- A change can be visible before the standby has it, as after a crash. A call that repeats it finds nothing to do, and PostgreSQL waits
-- only after a transaction that has written WAL. Rewriting this sequence writes some without a row lock or a dead row; its value is
-- only a hint.
create or replace function {schema}.await_standby() returns void
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if current_setting('synchronous_standby_names') <> '' and current_setting('transaction_read_only') = 'off' then
    perform setval({notify_seq}, coalesce(pg_sequence_last_value({notify_seq}), 1));
  end if;
end
{quote};

-- Returns the next value of a sequence that is unused since its creation, a RESTART or setval(.., false), and otherwise NULL. Only the
-- sequence's row has that value, and hand-written grants often give USAGE without SELECT.
create or replace function {schema}.restarted_at(sequence_name text) returns bigint
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  next_value constant bigint := case sequence_name
    when 'position_seq' then (select last_value from {schema}.position_seq where not is_called)
    when 'lease_claim_receipt_id_seq' then (select last_value from {schema}.lease_claim_receipt_id_seq where not is_called)
    when 'queue_lanes_lane_id_seq' then (select last_value from {schema}.queue_lanes_lane_id_seq where not is_called)
    when 'requests_request_id_seq' then (select last_value from {schema}.requests_request_id_seq where not is_called)
  end;
begin
  return next_value;
end
{quote};
