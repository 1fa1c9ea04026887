-- Enqueues one job that is described by a JSON object, in a caller's transaction and search path.
--
-- @param $job text: the object, whose members are the columns of `j`. At most one of `delay` and `run_at` is set.
-- @return job_id bigint
-- @return outcome text: 'new' or 'exists'.
select e.job_id, e.outcome
  from pg_catalog.jsonb_to_record($job::pg_catalog.text::pg_catalog.jsonb) as j (
         queue pg_catalog.text, kind pg_catalog.text, args pg_catalog.jsonb, priority int, shard int, max_attempts int,
         delay interval, run_at pg_catalog.timestamptz, deadline interval, key pg_catalog.text, until pg_catalog.text,
         period interval, expires_in interval, metadata pg_catalog.jsonb, tags pg_catalog.text[])
 cross join lateral {schema}.enqueue_expiring(
         expires_in => j.expires_in, queue => j.queue, kind => j.kind, priority => j.priority, shard => j.shard, max_attempts => j.max_attempts,
         -- jsonb_to_record turns a JSON null into NULL.
         args => coalesce(j.args, 'null'),
         -- The library's clock is the statement's time. The function would compare with the start of the transaction.
         run_at => case when j.run_at operator(pg_catalog.>) pg_catalog.statement_timestamp() then j.run_at
                        else pg_catalog.statement_timestamp() operator(pg_catalog.+) j.delay end,
         deadline => j.deadline, key => j.key, until => j.until, period => j.period, metadata => j.metadata, tags => j.tags) as e
