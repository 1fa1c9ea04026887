-- Enqueues jobs with registrations, hooks and needs. It may run in a caller's transaction.
--
-- $1 to $5: as in EnqueueReady.sql. $6 timestamptz[]: when they are due; NULL for now. $7 text[]: what each is: `job`,
-- `dependent job`, `member`, `follow_up` (the last one), or the `hook` or `cancel_hook` of the job before it.
-- $8 text[]: the handles of a single job's parents. $9 text: NULL for a single job, `new`, `strict`, or the handle of a batch.
-- $10 bytea, $11 text, $12 bigint: a single job's key as in EnqueueUnique.sql. $13 bigint: milliseconds to wait for it.
--
-- One row. handle text, follow_up text, is_new bool, xid bytea. problem text: NULL, or nothing was stored: `unknown` names
-- a parent or batch in `handle`, `finished` the batch, and `untracked` and `other parents` the id of the key's holder.
select t.handle, t.follow_up, t.is_new, t.problem, pg_catalog.xid8send(t.xid) as xid
  from {schema}.track_jobs($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13) as t
