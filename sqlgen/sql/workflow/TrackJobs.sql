-- Enqueues jobs with registrations, hooks and needs. It may run in a caller's transaction.
--
-- $lanes to $payloads: as in EnqueueReady.sql. $run_at timestamptz[]: when they are due; NULL for now. $roles text[]: what each is: `job`,
-- `dependent job`, `member`, `follow_up` (the last one), or the `hook` or `cancel_hook` of the job before it.
-- $handles text[]: the handles of a single job's parents. $batch text: NULL for a single job, `new`, `strict`, or the handle of a batch.
-- $key bytea, $until text, $period_us bigint: a single job's key as in EnqueueUnique.sql. $wait_ms bigint: milliseconds to wait for it.
--
-- One row. handle text, follow_up text, is_new bool, xid bytea. problem text: NULL, or nothing was stored: `unknown` names
-- a parent or batch in `handle`, `finished` the batch, `tolerant` the id of a parent batch that isn't strict, and `untracked` and
-- `other parents` the id of the key's holder.
-- Parameters: lanes kinds args max_attempts payloads run_at roles handles batch key until period_us wait_ms
select t.handle, t.follow_up, t.is_new, t.problem, pg_catalog.xid8send(t.xid) as xid
  from {schema}.track_jobs($lanes, $kinds, $args, $max_attempts, $payloads, $run_at, $roles, $handles, $batch, $key, $until, $period_us, $wait_ms) as t
