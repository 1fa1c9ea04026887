-- Stores a worker's report of run times, waiting times and outcomes. One that is there already is left as it is: the worker sends
-- a report again if it got no answer. Deletes old reports, except those that another worker is deleting.
--
-- Commits without waiting for the disk or for a standby.
--
-- @param $worker bigint
-- @param $report bigint: the number of the report.
-- @param $queues text[], $kinds text[]: queues, and the kind of jobs in each.
-- @param $places smallint[], $buckets smallint[]: the buckets of their histograms, each with the place of its queue and kind, from
--   1.
-- @param $runs bigint[], $waits bigint[]: each bucket's run times and waiting times.
-- @param $kept_us bigint: microseconds for which reports are kept.
-- @param $span_us bigint: the microseconds that the report covers.
-- @param $completed bigint[], $retried bigint[], $failed bigint[]: the attempts of each queue and kind.
-- @param $error_places smallint[], $errors text[], $error_counts bigint[]: for each error the place of its queue and kind, its text
--   and its count.
-- @param $try_places smallint[], $try_errors text[], $try_counts bigint[]: the same for failed tries.
-- @return exact boolean, _ text: true, and a setting.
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
