-- Signals that are sent to an address (docs/internals/promises.md). Part of functions.sql, whose rules apply.

-- Locks the signal or mailbox that holds an address, and returns its `ctid`. Unless a job holds it, that is a registration of its own,
-- which expires like any other. The conflict locks a holder's row without a predicate lock: see probe_promise.
create or replace function {schema}.lock_address(wanted text, is_for_message boolean) returns tid
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  early  constant bigint := -nextval({position_seq});
  zero   constant bigint := case when is_for_message then 0 end;
  target record;
  former record;
begin
  insert into {schema}.promises as p (job_id, name, kind, address, run_lease, outcome, settled_at, check_at, last_sent, last_read)
  values (early, '', 'signal', wanted, 0, 'completed', statement_timestamp(),
          statement_timestamp() + {PROMISES_KEPT_US} * interval '1 microsecond', zero, zero)
      on conflict (address) where address is not null do update set deadline = p.deadline
  returning p.job_id, p.ctid as place into target;
  if target.job_id <> early then
    return target.place;
  end if;
  -- A discarded job holds only the digest of its address. One of the two new rows is just a probe.
  insert into {schema}.promises as p (job_id, name, kind, address)
  values (early, 'probe', 'signal', chr(31) || {schema}.erased_name(wanted))
      on conflict (address) where address is not null do update set deadline = p.deadline
  returning p.job_id, p.ctid as place into former;
  delete from {schema}.promises p where p.ctid = case when former.job_id = early then former.place else target.place end;
  return case when former.job_id = early then target.place else former.place end;
end
{quote};

-- Addresses are guessable, so producers need a grant of their own for this function.
create or replace function {schema}.signal_at(address text, value jsonb default 'null') returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  outcome text;
  wrong   constant text := coalesce(
    {schema}.text_problem('address', address),
    case when value is null then 'value must not be null: use the JSON value null'
         else {schema}.json_problem('value', value, {PROMISE_BYTES_MAX}, 0) end);
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  perform {schema}.begin_announcing();
  outcome := {schema}.deliver_signal(null, address, value);
  perform set_config('awa.announcing', '', true);
  return outcome;
end
{quote};
comment on function {schema}.signal_at(text, jsonb) is
  'Sends a signal to an address in the caller''s transaction. Returns accepted, duplicate, timed_out, job_cancelled or job_completed; only an accepted value is stored.';

-- Gives an address to an unsettled signal or mailbox, with what was sent early: see HoldAddress.sql. Returns the live job that
-- holds the address instead.
create or replace function {schema}.hold_address(job bigint, signal text, wanted text) returns bigint
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set lock_timeout = '{LOCK_TIMEOUT_MS}ms'
as {quote}
declare
  other record;
begin
  perform from {schema}.promises p
   where p.job_id = job and p.name = signal and p.outcome is null and p.address is distinct from wanted
     for update;
  if not found then
    return null;
  end if;
  loop
    select p.job_id, p.name into other from {schema}.promises p where p.address = wanted for update;
    if other.name = '' then
      perform {schema}.take_early_values(job, signal, other.job_id);
      delete from {schema}.promises p where p.job_id = other.job_id and p.name = '';
    elsif other.name is not null then
      if {schema}.job_state(other.job_id) not in ('completed', 'failed', 'cancelled') then
        return other.job_id;
      end if;
      update {schema}.promises p set address = null where p.job_id = other.job_id and p.name = other.name;
    else
      update {schema}.promises p set address = null where p.address = chr(31) || {schema}.erased_name(wanted);
    end if;
    begin
      update {schema}.promises p set address = wanted where p.job_id = job and p.name = signal;
      return null;
    exception when unique_violation then
      -- A sender or another job has committed since the search.
      null;
    end;
  end loop;
end
{quote};
