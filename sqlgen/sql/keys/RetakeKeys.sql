-- Locks the unique keys of jobs of retryable history to the end of the transaction, so that the jobs get them again, and finds those
-- that others hold by now. A holder that is to be cancelled may soon be none.
--
-- @param {wanted_rows}
-- @return job_id bigint, key bytea: by job, without those that need no key.
-- @return is_taken boolean: whether the key is not free.
-- @return holder bigint: the job that has it, or NULL if that is not decided.
with {wanted_rows},
keyed as materialized (
  select w.job_id, w.unique_key as key from wanted w where {holds_again} is not null
),
taken as materialized (
  select t.key, t.job_id from {schema}.retake_keys(array(select distinct k.key from keyed k)) as t (key, job_id)
)
select k.job_id, k.key, t.key is not null as is_taken,
       case when not exists (select from {schema}.cancel_requests c where c.job_id = t.job_id)
             and not exists (select from {schema}.requests r where r.job_id = t.job_id and r.verb = 'cancel')
            then t.job_id end as holder
  from keyed k
  left join taken t on t.key = k.key
 order by k.job_id
