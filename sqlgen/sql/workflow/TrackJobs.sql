-- Enqueues jobs with registrations, hooks and needs. It may run in a caller's transaction.
--
-- @param {EnqueueReady}
-- @param $run_at timestamptz[]: when they are due; NULL for now.
-- @param $roles text[]: what each is: `job`, `dependent job`, `member`, `follow_up` (the last one), or the `hook` or `cancel_hook`
--   of the job before it.
-- @param $handles text[]: those of a single job's parents.
-- @param $batch text: NULL for a single job, `new`, `strict`, or the handle of a batch.
-- @param $key bytea, $until text, $period_us bigint: a single job's key as in EnqueueUnique.sql.
-- @param $wait_ms bigint: milliseconds to wait for it.
-- @return handle text, follow_up text, is_new boolean: in one row.
-- @return problem text: NULL, or nothing was stored: `unknown` names a parent or batch in `handle`, `finished` the batch,
--   `tolerant` the id of a parent batch that isn't strict, and `untracked` and `other parents` the id of the key's holder.
-- @return xid bytea
select t.handle, t.follow_up, t.is_new, t.problem, pg_catalog.xid8send(t.xid) as xid
  from {schema}.track_jobs($lanes, $kinds, $args, $max_attempts, $payloads, $run_at, $roles, $handles, $batch, $key, $until, $period_us, $wait_ms) as t
