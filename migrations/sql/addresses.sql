-- Signals that are sent to an address (docs/internals/promises.md). Part of functions.sql, whose rules apply.

-- Addresses are guessable, so producers need a grant of their own for this function.
create or replace function {schema}.signal_at(address text, value jsonb default 'null') returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
#variable_conflict use_column
declare
  wrong  constant text := case
    when signal_at.address is null then 'address must not be null'
    when octet_length(signal_at.address) not between 1 and {KEY_BYTES_MAX} then
      format('address is %s bytes long; it must have 1 to {KEY_BYTES_MAX}', octet_length(signal_at.address))
    when signal_at.address ~ E'[\\x01-\\x1f\\x7f]' then 'address must not have a control character'
    when signal_at.value is null then 'value must not be null: use the JSON value null'
    else {schema}.json_problem('value', signal_at.value, {PROMISE_BYTES_MAX}, 0)
  end;
  early  bigint;
  target record;
  former record;
  rejection text;
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  -- Unless a job holds the address, the value gets a registration of its own, which expires like any other. The conflict
  -- locks a holder's signal without a predicate lock: see probe_promise.
  early := -nextval({position_seq});
  insert into {schema}.promises as p (job_id, name, kind, address, run_lease, outcome, value, settled_at, check_at)
  values (early, '', 'signal', signal_at.address, 0, 'completed', signal_at.value, statement_timestamp(),
          statement_timestamp() + {PROMISES_KEPT_US} * interval '1 microsecond')
      on conflict (address) where address is not null do update set deadline = p.deadline
  returning p.job_id, p.outcome, p.ctid as place into target;
  if target.job_id = early then
    -- A discarded job holds only the digest of its address. One of the two new rows is just a probe.
    insert into {schema}.promises as p (job_id, name, kind, address)
    values (early, 'probe', 'signal', chr(31) || {schema}.erased_name(signal_at.address))
        on conflict (address) where address is not null do update set deadline = p.deadline
    returning p.job_id, p.outcome, p.ctid as place into former;
    delete from {schema}.promises p where p.ctid = case when former.job_id = early then former.place else target.place end;
    target := former;
  end if;
  if target.job_id = early then
    return 'accepted';
  elsif target.outcome is not null then
    return case target.outcome when 'completed' then 'duplicate' when 'cancelled' then 'job_cancelled' else 'timed_out' end;
  end if;
  rejection := {schema}.signal_rejection(target.job_id);
  if rejection is not null then
    return rejection;
  end if;
  update {schema}.promises p set outcome = 'completed', value = signal_at.value, settled_at = statement_timestamp()
   where p.ctid = target.place;
  perform {schema}.begin_announcing();
  insert into {schema}.wake_ups values (array[target.job_id]);
  perform set_config('awa.announcing', '', true);
  return 'accepted';
end
{quote};
comment on function {schema}.signal_at(text, jsonb) is
  'Sends a signal to an address in the caller''s transaction. Returns accepted, duplicate, timed_out, job_cancelled or job_completed; only an accepted value is stored.';

-- Gives an address to an unsettled signal, with any value that was sent early: see HoldAddress.sql. Returns the live job that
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
    select p.job_id, p.name, p.value, p.settled_at into other from {schema}.promises p where p.address = wanted for update;
    if other.name = '' then
      delete from {schema}.promises p where p.job_id = other.job_id and p.name = '';
      update {schema}.promises p set outcome = 'completed', value = other.value, settled_at = clock_timestamp(), sent_at = other.settled_at
       where p.job_id = job and p.name = signal;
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
