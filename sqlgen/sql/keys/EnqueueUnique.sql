-- Takes unique keys and a token, and enqueues the jobs whose keys are free. It may run in a caller's transaction, or outside any.
-- $1 bigint[]: lanes. $2 text[]: kinds. $3 jsonb[]: args. $4 smallint[]: attempts given. $5 jsonb[]: payloads or NULL.
-- $6 timestamptz[]: when they are due; NULL for now. $7 bytea[]: their distinct keys, or NULL. $8 text[]: how each key is held.
-- $9 bigint[]: for keys held until a time, the period in microseconds; NULL for ever.
-- $10 bytea: the token, or NULL. $11 bytea: a digest of the jobs. $12 bigint: the token's lifetime in microseconds.
-- $13 bigint[]: for each id that a repeated call returns, the job's place from 1.
-- $14 bigint: milliseconds to wait for each key. $15 bool: whether to share-lock held keys that coalesce jobs.
--
-- One row. jobs bigint[], is_new bool[]: for each job its id or its key's holder. xid bytea: NULL if no job is new.
-- known bytea: if the token exists, the digest stored with it; `jobs` then has the stored ids.
-- isolation text: the transaction's level if it is stricter than READ COMMITTED; nothing is done then.
select e.jobs, e.is_new, pg_catalog.xid8send(e.xid) as xid, e.known, e.isolation
  from {schema}.enqueue_unique($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15) as e
