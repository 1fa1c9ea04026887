-- Removed queues (docs/internals/storage.md#removed-queues). Part of functions.sql, whose rules apply.

-- Returns whether a declared queue accepts jobs. If it is marked as removed but a job has arrived since, this clears the mark, so that
-- later enqueues need not count. It never waits for another producer.
create or replace function {schema}.reopen_queue(queue text) returns boolean
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
declare
  mark    bigint;
  is_used boolean;
begin
  select r.finished into mark from {schema}.removed_queues r where r.queue = reopen_queue.queue;
  -- An older snapshot cannot count.
  if mark is null or current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    return mark is null;
  end if;
  select c.available + c.scheduled + c.retryable + c.running + c.waiting_external + c.failed > 0
         or c.completed + c.cancelled + c.pruned_other + c.pruned_failed > mark
    into is_used
    from {schema}.counts(reopen_queue.queue) as c;
  if is_used then
    delete from {schema}.removed_queues r
     where r.queue in (select o.queue from {schema}.removed_queues o
                        where o.queue = reopen_queue.queue and o.finished = mark
                          for update skip locked);
  end if;
  return is_used;
end
{quote};

-- Decides as the library's operation RemoveQueue does, in the same words.
create or replace function {schema}.remove_queue(queue text) returns void
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp
as {quote}
#variable_conflict use_column
declare
  counted record;
  uses    text;
begin
  if remove_queue.queue is null then
    raise exception 'queue must not be null' using errcode = '22023';
  end if;
  counted := {schema}.counts(remove_queue.queue);
  select string_agg(format('%s %s%s (%s)', u.n, u.thing, case when u.n <> 1 then 's' end, u.remedy), ', ' order by u.place)
    into uses
    from (values (1, counted.available + counted.scheduled + counted.retryable + counted.running + counted.waiting_external,
                  'live job', 'finish, move or cancel'),
                 (2, counted.failed, 'retained failure', 'retry or discard'),
                 (3, (select count(*) from {schema}.schedules s
                       where remove_queue.queue in (s.queue, s.job_options -> 'on_failure' ->> 'queue')), 'schedule', 'remove or change')
         ) as u (place, n, thing, remedy)
   where u.n <> 0;
  if uses is not null then
    raise exception 'queue "%" cannot be removed while it has %', remove_queue.queue, uses using errcode = '55006';
  end if;
  insert into {schema}.removed_queues (queue, finished)
  values (remove_queue.queue, counted.completed + counted.cancelled + counted.pruned_other + counted.pruned_failed)
      on conflict (queue) do update set finished = excluded.finished;
end
{quote};
comment on function {schema}.remove_queue(text) is
  'Removes a queue that has no live jobs, retained failures or schedules. Its counts are kept. Needs a read committed transaction.';
