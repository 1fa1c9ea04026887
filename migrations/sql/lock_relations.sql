-- Locks every relation that an upgrade alters, before the upgrade does any work (docs/internals/storage.md#locks-of-an-upgrade).
-- The caller's lock_timeout is the budget of a round. Fails with lock_not_available if no round succeeds.
do {quote}
declare
  budget      constant interval := current_setting('lock_timeout');
  deadlock    constant interval := current_setting('deadlock_timeout');
  -- How long an ordinary transaction of the application may take.
  drain       constant interval := '2 s';
  -- How late the server may run a timer.
  margin      constant interval := deadlock / 5;
  home        constant oid := to_regnamespace({schema_literal});
  wanted      regclass[];
  tables      regclass[];
  target      regclass;
  first_wait  interval := budget;
  wait        interval;
  time_left   interval;
  round_began timestamptz;
  round_ends  timestamptz;
  failed_at   timestamptz;
  retry_until timestamptz;
  holders     text[];
begin
  -- `altered_by` is the newest migration that alters the relation. functions.sql replaces the views, and creates missing triggers.
  with altered (place, name, altered_by, triggers) as (values
    (1, 'live_jobs', null, '{}'::name[]),
    (1, 'terminal_jobs', null, '{}'),
    (1, 'leadership', 64, '{}'),
    (2, 'ready_entries', 57, '{announce_row}'),
    (3, 'promises', 64, '{forget_messages}'),
    (3, 'deferred_jobs', 52, '{}'),
    (4, 'attempt_state', 33, '{}'),
    (4, 'dead_letter_queues', 40, '{}'),
    (4, 'declared_limits', 64, '{}'),
    (4, 'done_entries', 40, '{settle_ended_job, settle_cancelled_job, forget_body, forget_failed_body}'),
    (4, 'flow_queues', 64, '{}'),
    (4, 'job_keys', 64, '{}'),
    (4, 'lease_claim_batches', 64, '{}'),
    (4, 'lease_claims', 49, '{}'),
    (4, 'needs', 56, '{}'),
    (4, 'notify_seq', 54, '{}'),
    (4, 'queue_limits', 64, '{}'),
    (4, 'queue_ring_state', 33, '{}'),
    (4, 'queue_terminal_count_deltas', 39, '{}'),
    (4, 'queue_terminal_rollups', 32, '{}'),
    (4, 'receipt_completion_batches', 45, '{forget_summaries}'),
    (4, 'requests', 64, '{}'),
    (4, 'retentions', 64, '{}'),
    (4, 'schedules', 64, '{announce_row}'),
    (4, 'schema_migrations', 35, '{}'),
    (4, 'time_reports', 62, '{}'),
    (4, 'wake_ups', null, '{announce_row, redirect_watches}'),
    (4, 'watches', 55, '{}'),
    (4, 'workers', 64, '{}'))
  select coalesce(array_agg(r.oid order by r.oid <> c.oid, a.place, r.oid), '{}'),
         coalesce(array_agg(r.oid order by a.place, r.oid) filter (where c.relkind in ('r', 'p')), '{}')
    into wanted, tables
    from altered a
    join pg_class c on c.relnamespace = home and c.relname = a.name
   cross join lateral (select c.oid union all select i.inhrelid from pg_inherits i where i.inhparent = c.oid) as r
   where a.altered_by > {from}
      or {replaces_functions}
         and (c.relkind = 'v' or not a.triggers <@ array(select t.tgname from pg_trigger t where t.tgrelid = c.oid));

  -- This mode blocks no job. PostgreSQL cancels an autovacuum that has blocked it for deadlock_timeout.
  perform set_config('lock_timeout', extract(epoch from least(deadlock * 1.5, '1 min')) || 's', true);
  foreach target in array tables loop
    execute format('lock table only %s in share update exclusive mode', target);
  end loop;

  retry_until := clock_timestamp() + interval '15 s';
  loop
    -- Only a migration tool's earlier statements can hold a table outside the schema, and no retry would release it.
    select w.relation into target
      from pg_locks w
      join pg_class c on c.oid = w.relation and c.relnamespace <> home
     where not w.granted and pg_backend_pid() = any (pg_blocking_pids(w.pid))
       and w.pid in (select h.pid from pg_locks h where h.granted and h.relation = any (wanted));
    if found then
      raise exception 'upgrading Awa would deadlock with a transaction that waits for %, which this transaction has locked', target
        using errcode = 'object_in_use', hint = 'Run the script in a transaction of its own.';
    end if;

    round_began := clock_timestamp();
    round_ends := round_began + first_wait;
    begin
      foreach target in array wanted loop
        -- The first wait holds no exclusive lock, so it closes no cycle. Later waits start short, to notice a cycle early.
        wait := case when target = wanted[1] then first_wait else '3 ms' end;
        loop
          time_left := round_ends - clock_timestamp();
          -- A timeout of zero would mean no limit.
          perform set_config('lock_timeout', extract(epoch from greatest('1 ms', least(wait, time_left))) || 's', true);
          begin
            if target = any (tables) then
              execute format('lock table only %s in access exclusive mode %s', target, case when time_left <= '0' then 'nowait' end);
            else
              -- LOCK rejects a sequence, and would also lock a view's tables. Setting the present owner only takes the lock.
              execute (select format('alter table %s owner to %s', target, c.relowner::regrole) from pg_class c where c.oid = target);
            end if;
            exit;
          exception when lock_not_available then
            if exists (select from pg_locks l where l.relation = target and pg_backend_pid() = any (pg_blocking_pids(l.pid))) then
              raise;
            elsif wait >= time_left then
              first_wait := drain;
              raise;
            end if;
          end;
          wait := wait * 10;
        end loop;

        -- A session checks for a deadlock once, when it has waited for deadlock_timeout. The round ends before the next such check.
        if target = wanted[1] then
          select least(clock_timestamp() + budget, min(l.waitstart) + deadlock - margin) into round_ends
            from pg_locks l
           where l.waitstart + deadlock + margin > clock_timestamp();
        end if;
      end loop;
      exit;
    exception when lock_not_available or deadlock_detected then
      -- The round's locks are released. Another round is futile until the transactions that were in the way have ended.
      failed_at := clock_timestamp();
      holders := array(select l.virtualtransaction from pg_locks l join pg_database d on d.oid = l.database
                        where d.datname = current_database() and l.relation = target and l.granted and l.mode <> 'SIReadLock'
                          and l.pid is distinct from pg_backend_pid());
      while exists (select from pg_locks l where l.virtualtransaction = any (holders) and l.mode <> 'SIReadLock') loop
        if clock_timestamp() > failed_at + drain then
          raise;
        end if;
        perform pg_sleep(0.02);
      end loop;
      if clock_timestamp() >= retry_until then
        raise;
      end if;
    end;
    wanted := target || array_remove(wanted, target);
    -- The application gets at least three quarters of the time.
    perform pg_sleep_until(failed_at + (failed_at - round_began) * 3);
  end loop;
  perform set_config('lock_timeout', extract(epoch from budget) || 's', true);
end
{quote}
