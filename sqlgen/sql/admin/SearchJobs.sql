-- Lists a page of jobs by their args and tags, with the beginning of their args. {listed} is a variant of ListJobs.sql that
-- returns args and has $11, $12, $15 and $16 as its conditions on content.
--
-- $1 to $10: as in ListJobs. $11 text: only jobs whose args contain this, $12 text: only jobs with this tag, each NULL for all.
-- $13 bigint: characters of args to return. $14 bigint: stored bytes of args above which they are not read for that.
-- $15 text: only jobs in this group of the queue $1, NULL for all. $16 text: a jsonpath that the args satisfy, or NULL.
-- Columns: as those of ListJobs, and args_start text.
select j.job_id, j.state, j.queue, j.priority, j.enqueue_shard, j.kind, j.attempt, j.run_lease, j.max_attempts,
       j.run_at, j.created_at, j.attempted_at, j.finalized_at, null::jsonb as args, j.payload, j.last_error,
       j.worker_id, j.history_slot, j.has_key,
       case when pg_column_size(j.args) <= $14::bigint then left(j.args::text, $13::bigint::int) end as args_start
  from ({listed}) as j
 -- Always true. Some variants don't use the parameter, which needs a type.
 where $10::text is not null
 order by j.job_id {order}
