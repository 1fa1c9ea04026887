-- Signals, messages and mailboxes (docs/internals/promises.md#mailboxes). Part of functions.sql, whose rules apply.

-- Why a text cannot be an address or a message's id, or NULL.
create or replace function {schema}.text_problem(what text, given text) returns text
language sql stable
set search_path = pg_catalog, pg_temp
as {quote}
  select case
    when given is null then what || ' must not be null'
    when octet_length(given) not between 1 and {KEY_BYTES_MAX} then
      format('%s is %s bytes long; it must have 1 to {KEY_BYTES_MAX}', what, octet_length(given))
    when given ~ E'[\\x01-\\x1f\\x7f]' then what || ' must not have a control character'
  end
{quote};

-- Locks the signal or mailbox that has a token or else an address, and stores a value for it unless it is rejected. A signal is a
-- message with the empty id. Rows are read by their `ctid` or found by a conflict, which takes no predicate lock: see probe_promise.
create or replace function {schema}.deliver(token text, address text, id text, value jsonb) returns text
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
#variable_conflict use_column
declare
  is_signal  constant boolean := deliver.id = '';
  named      record;
  place      tid;
  target     record;
  is_early   boolean;
  is_mailbox boolean;
  is_open    boolean;
  rejection  text;
  new_number bigint;
  stored     tid;
begin
  if deliver.token is null then
    place := {schema}.lock_address(deliver.address, not is_signal);
  else
    named := {schema}.find_promise(deliver.token);
    if not {schema}.lock_registration(case when named.kind = 'signal' then named.job_id end) then
      return 'unknown_token';
    elsif is_signal and named.value is not null then
      return 'duplicate';
    elsif named.address is null then
      select p.ctid into place from {schema}.promises p where p.job_id = named.job_id and p.name = named.name for no key update;
    else
      select p.ctid into place from {schema}.promises p where p.ctid = named.address for no key update;
    end if;
  end if;
  select p.job_id, p.name, p.outcome, p.value is not null as has_value, p.last_sent, p.last_read, p.receiver into target
    from {schema}.promises p
   where p.ctid = place;
  if not found then
    return 'unknown_token';
  end if;
  is_early := target.job_id < 0;
  -- An early message lines up behind an early signal, because a mailbox may take the address.
  is_mailbox := target.last_read is not null or is_early and not is_signal;
  is_open := target.outcome is null or is_early and not (is_signal and target.has_value);

  if is_signal and not is_open and (is_early or not is_mailbox) then
    return case target.outcome when 'completed' then 'duplicate' when 'cancelled' then 'job_cancelled' else 'closed' end;
  end if;
  rejection := coalesce(
    case when not is_early then {schema}.signal_rejection(target.job_id) end,
    case when target.outcome = 'cancelled' then 'job_cancelled'
         when not is_open then 'closed'
         when not is_signal and target.last_sent - target.last_read >= {UNREAD_MESSAGES_MAX} then 'full' end);
  if is_mailbox or not is_signal then
    -- A repeat is reported as such, whatever has happened since. So the id of a rejected message is tried too.
    new_number := coalesce(target.last_sent, 0) + 1;
    if not is_mailbox and rejection is null and new_number > 1 then
      -- A rewind has emptied the signal, so it can take the same id again.
      delete from {schema}.messages m where m.job_id = target.job_id and m.mailbox = target.name;
      new_number := 1;
    end if;
    insert into {schema}.messages as m (job_id, number, sent_at, mailbox, id, value)
    values (target.job_id, new_number, clock_timestamp(), target.name, deliver.id, case when rejection is null then deliver.value end)
        on conflict (job_id, mailbox, id) do nothing
    returning m.ctid into stored;
    if not found then
      return 'duplicate';
    elsif rejection is not null then
      delete from {schema}.messages m where m.ctid = stored;
    end if;
  end if;
  if rejection is not null then
    return rejection;
  end if;

  if not is_mailbox then
    update {schema}.promises p
       set outcome = 'completed', value = deliver.value, settled_at = statement_timestamp(), last_sent = coalesce(new_number, p.last_sent)
     where p.ctid = place;
    if not is_early then
      insert into {schema}.wake_ups values (array[target.job_id]);
    end if;
    return 'queued';
  end if;
  -- Early messages expire together, counted from the last.
  update {schema}.promises p
     set last_sent = new_number, last_read = coalesce(p.last_read, 0), receiver = null,
         settled_at = case when is_early then statement_timestamp() end
   where p.ctid = place;
  if target.receiver is not null then
    -- The receive exists, and has found no unread message. It has no deadline if a retry has forgotten it since.
    insert into {schema}.promises as p (job_id, name, kind) values (target.job_id, target.receiver, 'signal')
        on conflict (job_id, name) do update
       set outcome = 'completed', settled_at = clock_timestamp(),
           value = jsonb_build_object('mailbox', target.name, 'number', new_number, 'value', deliver.value)
     where p.outcome is null and p.deadline is not null;
    if found then
      insert into {schema}.wake_ups values (array[target.job_id]);
    end if;
  end if;
  return 'queued';
end
{quote};

-- The response of `deliver`, in the words for a signal.
create or replace function {schema}.deliver_signal(token text, address text, value jsonb) returns text
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  outcome constant text := {schema}.deliver(token, address, '', value);
begin
  return case outcome when 'queued' then 'accepted' when 'closed' then 'timed_out' else outcome end;
end
{quote};

-- Validates and delivers a message, and notifies workers.
create or replace function {schema}.deliver_message(token text, address text, id text, value jsonb) returns text
language plpgsql volatile
set search_path = pg_catalog, pg_temp
as {quote}
declare
  outcome text;
  wrong   constant text := coalesce(
    case when token is null then {schema}.text_problem('address', address) end,
    case when id is not null then {schema}.text_problem('id', id) end,
    case when value is null then 'value must not be null: use the JSON value null'
         else {schema}.json_problem('value', value, {PROMISE_BYTES_MAX}, 0) end);
begin
  if wrong is not null then
    raise exception '%', wrong using errcode = '22023';
  end if;
  perform {schema}.begin_announcing();
  outcome := {schema}.deliver(token, address, coalesce(id, gen_random_uuid()::text), value);
  perform set_config('awa.announcing', '', true);
  return outcome;
end
{quote};

-- Addresses are guessable, so producers need a grant of their own for this function.
create or replace function {schema}.send(address text, value jsonb default 'null', id text default null) returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  return {schema}.deliver_message(null, address, id, value);
end
{quote};
comment on function {schema}.send(text, jsonb, text) is
  'Sends a message to an address in the caller''s transaction. Returns queued, duplicate, closed, full, job_cancelled or job_completed; only a queued value is stored.';

create or replace function {schema}.send_by_token(token text, value jsonb default 'null', id text default null) returns text
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if token is null then
    raise exception 'token must not be null' using errcode = '22023';
  end if;
  return {schema}.deliver_message(token, null, id, value);
end
{quote};
comment on function {schema}.send_by_token(text, jsonb, text) is
  'Like send, for the token of a mailbox. It can also return unknown_token.';

-- Settles a receive with the first message after `after`, or else makes it the mailbox's receiver: see ReceiveMessage.sql.
create or replace function {schema}.receive_message(job bigint, box text, wanted text, after bigint) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off set lock_timeout = '{LOCK_TIMEOUT_MS}ms'
as {quote}
declare
  is_locked boolean;
  oldest    record;
begin
  if exists (select from {schema}.promises r where r.job_id = job and r.name = wanted and r.outcome is not null) then
    return;
  end if;
  -- An uncommitted message comes after all committed ones, so only a receive that finds none must wait for its sender.
  perform from {schema}.promises b where b.job_id = job and b.name = box for no key update skip locked;
  is_locked := found;
  loop
    select m.number, m.value, m.sent_at into oldest
      from {schema}.messages m
     where m.job_id = job and m.mailbox = box and m.number > after and m.value is not null
     order by m.number
     limit 1;
    exit when found or is_locked;
    perform from {schema}.promises b where b.job_id = job and b.name = box for no key update;
    is_locked := true;
  end loop;
  insert into {schema}.promises (job_id, name, kind) values (job, wanted, 'signal') on conflict (job_id, name) do nothing;
  if oldest.number is not null then
    update {schema}.promises r
       set outcome = 'completed', settled_at = clock_timestamp(), sent_at = oldest.sent_at,
           value = jsonb_build_object('mailbox', box, 'number', oldest.number, 'value', oldest.value)
     where r.job_id = job and r.name = wanted and r.outcome is null;
  end if;
  if is_locked then
    update {schema}.promises b set last_read = after, receiver = case when oldest.number is null then wanted end
     where b.job_id = job and b.name = box and b.last_read is not null
       and (b.last_read, b.receiver) is distinct from (after, case when oldest.number is null then wanted end);
  end if;
end
{quote};

-- Gives what was sent early to the signal or mailbox that takes the address. A signal takes only the first value. The caller has
-- locked both rows.
create or replace function {schema}.take_early_values(job bigint, box text, early bigint) returns void
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
declare
  own     record;
  arrival record;
begin
  select coalesce(p.last_sent, 0) as last_sent, p.last_read is not null as is_mailbox into own
    from {schema}.promises p
   where p.job_id = job and p.name = box;
  for arrival in
    select 0 as number, '' as id, p.value, p.settled_at as sent_at
      from {schema}.promises p
     where p.job_id = early and p.name = '' and p.value is not null
     union all
    select m.number, m.id, m.value, m.sent_at from {schema}.messages m where m.job_id = early and m.value is not null
     order by 1
  loop
    if own.is_mailbox or arrival.id <> '' then
      insert into {schema}.messages (job_id, number, sent_at, mailbox, id, value)
      values (job, own.last_sent + 1, arrival.sent_at, box, arrival.id, arrival.value)
          on conflict (job_id, mailbox, id) do nothing;
      continue when not found;
      own.last_sent := own.last_sent + 1;
    end if;
    if not own.is_mailbox then
      update {schema}.promises p
         set outcome = 'completed', value = arrival.value, settled_at = clock_timestamp(), sent_at = arrival.sent_at,
             last_sent = nullif(own.last_sent, 0)
       where p.job_id = job and p.name = box;
      return;
    end if;
  end loop;
  -- A sender gives its message to the receiver, which would now skip these.
  update {schema}.promises p set last_sent = own.last_sent, receiver = null where p.job_id = job and p.name = box and own.is_mailbox;
end
{quote};

create or replace function {schema}.delete_message(job bigint, mailbox text, number bigint) returns boolean
language plpgsql volatile
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
#variable_conflict use_column
begin
  if num_nulls(job, delete_message.mailbox, delete_message.number) > 0 then
    raise exception 'job, mailbox and number must not be null' using errcode = '22023';
  elsif current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'deleting a message needs a read committed transaction' using errcode = '25001';
  end if;
  update {schema}.messages m set value = null
   where m.job_id = job and m.mailbox = delete_message.mailbox and m.number = delete_message.number and m.value is not null;
  return found;
end
{quote};
comment on function {schema}.delete_message(bigint, text, bigint) is
  'Deletes the value of a message, so that new receives skip it. Its id stays taken. Returns false if there is no such message.';

-- Deletes the messages of a row that any program expires. A foreign key would probe them for every other row too, and its check would
-- take a predicate lock in a sender's transaction.
create or replace function {schema}.forget_messages() returns trigger
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off
as {quote}
begin
  delete from {schema}.messages m where m.job_id = old.job_id and m.mailbox = old.name;
  return null;
end
{quote};
do {quote}
begin
  if not exists (select from pg_catalog.pg_trigger t
                  where t.tgrelid = pg_catalog.format('%I.promises', {schema_name})::pg_catalog.regclass
                    and t.tgname = 'forget_messages') then
    create trigger forget_messages after delete on {schema}.promises for each row
      when (old.last_sent operator(pg_catalog.>) 0)
      execute function {schema}.forget_messages();
  end if;
end
{quote};
