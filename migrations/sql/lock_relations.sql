-- Locks every relation that an upgrade alters, before the upgrade does any work (docs/internals/storage.md#locks-of-an-upgrade).
-- All exclusive waits of a round share the caller's lock_timeout. Fails with lock_not_available if no round succeeds.
do {quote}
declare
  budget_ms   constant int := (select s.setting from pg_settings s where s.name = 'lock_timeout');
  deadlock_ms constant int := (select s.setting from pg_settings s where s.name = 'deadlock_timeout');
  wanted      regclass[];
  tables      regclass[];
  target      regclass;
  locking     text;
  wait_ms     int;
  left_ms     int;
  round_began timestamptz;
  retry_until timestamptz;
begin
  -- `altered_by` is the newest migration that alters the relation. functions.sql replaces the views, and creates missing triggers.
  with altered (place, name, altered_by, triggers) as (values
    (1, 'live_jobs', null, '{}'::name[]),
    (1, 'terminal_jobs', null, '{}'),
    (1, 'leadership', 49, '{}'),
    (2, 'ready_entries', 57, '{announce_row}'),
    (3, 'promises', 56, '{}'),
    (3, 'deferred_jobs', 52, '{}'),
    (4, 'attempt_state', 33, '{}'),
    (4, 'dead_letter_queues', 40, '{}'),
    (4, 'done_entries', 40, '{settle_ended_job, settle_cancelled_job, forget_body}'),
    (4, 'flow_queues', 57, '{reject_older_flow}'),
    (4, 'lease_claim_batches', 49, '{}'),
    (4, 'lease_claims', 49, '{}'),
    (4, 'needs', 56, '{}'),
    (4, 'notify_seq', 54, '{}'),
    (4, 'queue_limits', 57, '{}'),
    (4, 'queue_ring_state', 33, '{}'),
    (4, 'queue_terminal_count_deltas', 39, '{}'),
    (4, 'queue_terminal_rollups', 32, '{}'),
    (4, 'receipt_completion_batches', 45, '{forget_summaries}'),
    (4, 'retentions', 57, '{}'),
    (4, 'schedules', 51, '{announce_row}'),
    (4, 'schema_migrations', 35, '{}'),
    (4, 'time_reports', 53, '{}'),
    (4, 'wake_ups', null, '{announce_row, redirect_watches}'),
    (4, 'watches', 55, '{}'),
    (4, 'workers', 54, '{reject_older_heartbeat}'))
  select coalesce(array_agg(r.oid order by r.oid <> c.oid, a.place, r.oid), '{}'),
         coalesce(array_agg(r.oid order by a.place, r.oid) filter (where c.relkind in ('r', 'p')), '{}')
    into wanted, tables
    from altered a
    join pg_class c on c.relnamespace = to_regnamespace({schema_literal}) and c.relname = a.name
   cross join lateral (select c.oid union all select i.inhrelid from pg_inherits i where i.inhparent = c.oid) as r
   where a.altered_by > {from}
      or {replaces_functions}
         and (c.relkind = 'v' or not a.triggers <@ array(select t.tgname from pg_trigger t where t.tgrelid = c.oid));

  -- This mode blocks no job. PostgreSQL cancels an autovacuum that has blocked it for deadlock_timeout.
  perform set_config('lock_timeout', least(deadlock_ms::bigint * 3 / 2, 60000)::text, true);
  foreach target in array tables loop
    execute format('lock table only %s in share update exclusive mode', target);
  end loop;

  retry_until := clock_timestamp() + interval '5 s';
  loop
    round_began := clock_timestamp();
    begin
      foreach target in array wanted loop
        -- LOCK rejects a sequence, and would also lock a view's tables. Setting the present owner only takes the lock.
        if target = any (tables) then
          locking := format('lock table only %s in access exclusive mode', target);
        else
          locking := (select format('alter table %s owner to %s', target, c.relowner::regrole) from pg_class c where c.oid = target);
        end if;
        -- The first wait cannot deadlock. Later waits start short, so that a deadlock ends the round early.
        wait_ms := case when target = wanted[1] then budget_ms else 3 end;
        loop
          left_ms := budget_ms - extract(epoch from clock_timestamp() - round_began) * 1000;
          -- A timeout of zero would mean no limit.
          perform set_config('lock_timeout', greatest(1, least(wait_ms, left_ms))::text, true);
          begin
            execute locking;
            exit;
          exception when lock_not_available then
            if wait_ms >= left_ms or exists (
                 select from pg_locks l where l.relation = target and l.granted and pg_backend_pid() = any (pg_blocking_pids(l.pid))) then
              raise;
            end if;
          end;
          wait_ms := wait_ms * 10;
        end loop;
      end loop;
      exit;
    exception when lock_not_available or deadlock_detected then
      -- The round's locks are released. If even the first was taken, the cause is a long transaction and not the order.
      if target = wanted[1] or clock_timestamp() >= retry_until then
        raise;
      end if;
    end;
    wanted := target || array_remove(wanted, target);
    -- The application gets three quarters of the time.
    perform pg_sleep_for((clock_timestamp() - round_began) * 3);
  end loop;
  perform set_config('lock_timeout', budget_ms::text, true);
end
{quote}
