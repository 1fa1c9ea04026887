-- Stores a worker's report of run times, waiting times and outcomes. One that is there already is left as it is: the worker sends
-- a report again if it got no answer. Deletes old reports, except those that another worker is deleting.
--
-- Commits without waiting for the disk or for a standby.
--
-- $worker bigint: the worker. $report bigint: the number of the report. $queues text[]: queues. $kinds text[]: the kind of jobs in
-- each. The buckets of their histograms: $places smallint[]: the place of queue and kind, from 1; $buckets smallint[]: the bucket;
-- $runs bigint[]: its run times; $waits bigint[]: its waiting times. $kept_us bigint: microseconds for which reports are kept.
-- $span_us bigint: the microseconds that the report covers. For each queue and kind: $completed bigint[]:
-- completed, $retried bigint[]: retried, and $failed bigint[]: failed attempts. For each error: $error_places smallint[]: the place of its queue and
-- kind; $errors text[]: its text; $error_counts bigint[]: its count. $try_places, $try_errors and $try_counts: the same for failed tries.
-- Columns: exact boolean, true; a setting.
-- Parameters: worker report queues kinds places buckets runs waits kept_us span_us completed retried failed error_places
-- Parameters: errors error_counts try_places try_errors try_counts
with old as materialized (
  select r.worker_id, r.report
    from {schema}.time_reports r
   where r.reported_at < statement_timestamp() - $kept_us::bigint * interval '1 microsecond'
     for update skip locked
),
forgotten as (
  delete from {schema}.time_reports r using old o where r.worker_id = o.worker_id and r.report = o.report
),
stored as (
  insert into {schema}.time_reports (worker_id, report, queues, kinds, places, buckets, runs, waits,
                                     span_us, completed, retried, failed, error_places, errors, error_counts, try_places, try_errors, try_counts)
  values ($worker, $report, $queues, $kinds, $places, $buckets, $runs, $waits, $span_us, $completed, $retried, $failed, $error_places, $errors, $error_counts,
          $try_places, $try_errors, $try_counts)
      on conflict (worker_id, report) do nothing
)
select true as exact, set_config('synchronous_commit', 'off', true)
