-- Enqueues jobs as EnqueueReady and EnqueueDeferred do, and gives them their unique keys, which this transaction has taken.
--
-- @param {keyed_jobs}
-- @return job_id bigint, xid bytea: in the order of the jobs. With a token, there is one row without a job if none is new.
-- [keyed]
with {keyed_jobs}
select p.job_id, xid8send(pg_current_xact_id()) as xid
  from placed p
 where (select h.keys is not null from held h)
 order by p.place
-- [once] With a token, also stores the ids that the call returns.
-- @param $token bytea
-- @param $digest bytea: a digest of the jobs.
-- @param $token_us bigint: microseconds for which the token lasts.
-- @param $existing bigint[], $places bigint[]: the ids of jobs that exist already, or NULL and the place of a new one.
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
