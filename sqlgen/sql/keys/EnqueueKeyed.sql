-- Enqueues jobs as EnqueueReady and EnqueueDeferred do, and gives them their unique keys, which this transaction has taken.
-- $1 bigint[]: lanes. $2 text[]: kinds. $3 jsonb[]: args. $4 smallint[]: attempts given. $5 jsonb[]: payloads or NULL.
-- $6 timestamptz[]: when they are due; NULL for now. $7 bytea[]: their keys, or NULL. $8 text[]: until what they hold them.
-- $9 bigint[]: if that is a time, the length of a period in microseconds; NULL for ever.
--
-- With a token, also stores the ids that the call returns: $10 bytea: the token. $11 bytea: a digest of the jobs. $12 bigint:
-- microseconds for which it lasts. $13 bigint[]: ids of jobs that exist already, or NULL for a new one; $14 bigint[]: its place.
--
-- Columns: job_id bigint; in the order of the jobs. xid bytea. With a token, there is one row without a job if none is new.
-- [keyed]
with {keyed_jobs}
select p.job_id, xid8send(pg_current_xact_id()) as xid
  from placed p
 where (select h.keys is not null from held h)
 order by p.place
-- [once]
with {keyed_jobs},
kept as materialized (
  select {schema}.keep_token($10::bytea, $11::bytea, $12::bigint, (
           select array_agg(coalesce(t.job_id, p.job_id) order by t.number)
             from unnest($13::bigint[], $14::bigint[]) with ordinality as t (job_id, place, number)
             left join placed p on p.place = t.place)) as is_kept
   where (select h.keys is not null from held h)
)
select p.job_id, xid8send(pg_current_xact_id()) as xid
  from kept k
  left join placed p on k.is_kept
 order by p.place
