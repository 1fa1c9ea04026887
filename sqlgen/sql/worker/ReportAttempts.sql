-- Stores a worker's report like ReportTimes.sql, with the outcomes of its attempts.
--
-- $1 to $9: as in ReportTimes.sql. $10 bigint: the microseconds that the report covers. For each queue and kind: $11 bigint[]:
-- completed, $12 bigint[]: retried, and $13 bigint[]: failed attempts. For each error: $14 smallint[]: the place of its queue and
-- kind; $15 text[]: its text; $16 bigint[]: its count. Columns: exact boolean, true; a setting.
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
  insert into {schema}.time_reports (worker_id, report, queues, kinds, places, buckets, runs, waits,
                                     span_us, completed, retried, failed, error_places, errors, error_counts)
  values ($1, $2, $3, $4, $5, $6, $7, $8, $10, $11, $12, $13, $14, $15, $16)
      on conflict (worker_id, report) do nothing
)
select true as exact, set_config('synchronous_commit', 'off', true)
