-- Tells later statements of the transaction which progress attempts leave to the next ones: leaf/left_progress.sql.
-- Statements that end attempts don't read the table for it, so that it costs jobs without progress nothing.
--
-- $1 bigint[]: jobs. $2 bigint[]: run leases. $3 text[]: values as JSON, NULL for the one that is stored, if there is one.
--
-- Columns: exact boolean.
select set_config('awa.progress', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, l.value)::text, ''), true) is not null as exact
  from (select a.job_id, a.run_lease,
               case when a.value is not null then a.value::jsonb
                    when (select exists (select from {schema}.attempt_progress where {heap_scan}))
                    then (select p.value from {schema}.attempt_progress p
                           where p.job_id = a.job_id and p.run_lease = a.run_lease) end as value
          from unnest($1::bigint[], $2::bigint[], $3::text[]) as a (job_id, run_lease, value)) as l
 where l.value is not null
