-- Enqueues jobs as EnqueueReady and EnqueueDeferred do, and gives them their unique keys, which this transaction has taken.
-- $lanes bigint[]: lanes. $kinds text[]: kinds. $args jsonb[]: args. $max_attempts smallint[]: attempts given. $payloads jsonb[]: payloads or NULL.
-- $run_at timestamptz[]: when they are due; NULL for now. $keys bytea[]: their keys, or NULL. $untils text[]: until what they hold them.
-- $periods_us bigint[]: if that is a time, the length of a period in microseconds; NULL for ever.
--
-- With a token, also stores the ids that the call returns: $token bytea: the token. $digest bytea: a digest of the jobs. $token_us bigint:
-- microseconds for which it lasts. $existing bigint[]: ids of jobs that exist already, or NULL for a new one; $places bigint[]: its place.
--
-- Columns: job_id bigint; in the order of the jobs. xid bytea. With a token, there is one row without a job if none is new.
-- Parameters: lanes kinds args max_attempts payloads run_at keys untils periods_us
-- [keyed]
with {keyed_jobs}
select p.job_id, xid8send(pg_current_xact_id()) as xid
  from placed p
 where (select h.keys is not null from held h)
 order by p.place
-- [once]
-- Parameters: token digest token_us existing places
with {keyed_jobs},
kept as materialized (
  select {schema}.keep_token($token::bytea, $digest::bytea, $token_us::bigint, (
           select array_agg(coalesce(t.job_id, p.job_id) order by t.number)
             from unnest($existing::bigint[], $places::bigint[]) with ordinality as t (job_id, place, number)
             left join placed p on p.place = t.place)) as is_kept
   where (select h.keys is not null from held h)
)
select p.job_id, xid8send(pg_current_xact_id()) as xid
  from kept k
  left join placed p on k.is_kept
 order by p.place
