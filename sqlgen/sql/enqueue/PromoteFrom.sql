-- As PromoteDue.sql, for the jobs that are due from $from on. If there are more than $limit, it promotes none: lanes must share
-- a backlog. Its function disables sequential and bitmap scans, so the cached plan reads the index whatever the statistics say.
--
-- @param $from timestamptz, $limit bigint
-- @return job_id bigint, lane_id bigint
with due as materialized (
  delete from {schema}.deferred_jobs d
   where d.ctid = any (array(
           select c.ctid
             from {schema}.deferred_jobs c
            where c.run_at between $from::timestamptz and (select now())
              and (select true
                     from {schema}.deferred_jobs b
                    where b.run_at between $from and (select now())
                    order by b.run_at, b.job_id
                   offset $limit::bigint
                    limit 1) is null
            order by c.run_at, c.job_id
              for update skip locked))
  returning d.*
),
{append_promoted}
