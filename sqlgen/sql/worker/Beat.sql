-- Records a heartbeat of a worker process, and enters the process if it isn't there: at its start, or after a failover
-- that lost the row. Finds the requests to cancel its attempts.
--
-- Commits to this server's disk, whatever the role's synchronous_commit is: the response extends the lease under which
-- handlers start, and if a crash undid the write, the leader could rescue their jobs before that lease ends. Never waits
-- for a standby, whose absence would stop every handler.
--
-- @param $worker bigint, $host text, $process_id bigint, $version text, $queues text[], $kinds text[]
-- @return silent_us bigint: microseconds since the last heartbeat, NULL if the worker wasn't there.
-- @return cancelled bigint[], graces_us bigint[]: the receipts of attempts to cancel, and the microseconds that the handler of each
--   may go on; both NULL for none.
-- @return _ text: a setting.
with before as materialized (
  -- Locks the row, so that the time of a wait for it counts as silence.
  select w.beat_at from {schema}.workers w where w.worker_id = $worker for no key update
),
beaten as (
  update {schema}.workers w set beat_at = clock_timestamp() where w.worker_id = $worker returning true
),
entered as (
  insert into {schema}.workers (worker_id, beat_at, host, process_id, version, queues, kinds, schema_version)
  select $worker, clock_timestamp(), $host, $process_id, $version, $queues, $kinds, {schema_version}
   where not exists (select from beaten)
      on conflict (worker_id) do nothing
)
select (select greatest(extract(epoch from clock_timestamp() - b.beat_at) * 1000000, 0)::bigint from before b) as silent_us,
       c.cancelled, c.graces_us,
       set_config('synchronous_commit', 'local', true)
  from (select array_agg(r.receipt_id order by r.receipt_id) as cancelled,
               array_agg(r.grace_us order by r.receipt_id) as graces_us
          from {schema}.cancel_requests r
         where r.worker_id = $worker) as c
