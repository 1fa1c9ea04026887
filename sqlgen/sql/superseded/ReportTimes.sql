-- Stores a worker's report of run and waiting times. One that is there already is left as it is: the worker sends a report
-- again if it got no answer. Deletes old reports, except those that another worker is deleting.
--
-- Commits without waiting for the disk or for a standby.
--
-- $1 bigint: the worker. $2 bigint: the number of the report. $3 text[]: queues. $4 text[]: the kind of jobs in each. The buckets of
-- their histograms: $5 smallint[]: the place of queue and kind, from 1; $6 smallint[]: the bucket; $7 bigint[]: its run times; $8
-- bigint[]: its waiting times. $9 bigint: microseconds for which reports are kept. Columns: exact boolean, true; a setting.
with old as materialized (
  select r.worker_id, r.report
    from {schema}.time_reports r
   where r.reported_at < statement_timestamp() - $9::bigint * interval '1 microsecond'
     for update skip locked
),
forgotten as (
  delete from {schema}.time_reports r using old o where r.worker_id = o.worker_id and r.report = o.report
),
stored as (
  insert into {schema}.time_reports (worker_id, report, queues, kinds, places, buckets, runs, waits)
  values ($1, $2, $3, $4, $5, $6, $7, $8)
      on conflict (worker_id, report) do nothing
)
select true as exact, set_config('synchronous_commit', 'off', true)
