-- Tells later statements of the transaction which logs attempts leave in their jobs' payloads: leaf/left_logs.sql.
--
-- $1 bigint[]: jobs. $2 bigint[]: run leases. $3 text[]: logs as JSON.
--
-- Columns: exact boolean.
select set_config('awa.logs', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, jsonb_build_object('logs', l.logs::jsonb))::text, ''),
                  true) is not null as exact
  from unnest($1::bigint[], $2::bigint[], $3::text[]) as l (job_id, run_lease, logs)
