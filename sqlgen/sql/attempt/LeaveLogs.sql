-- Tells later statements of the transaction which logs attempts leave in their jobs' payloads: leaf/left_logs.sql.
--
-- @param $jobs bigint[], $run_leases bigint[]
-- @param $logs text[]: as JSON.
-- @return exact boolean
select set_config('awa.logs', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, jsonb_build_object('logs', l.logs::jsonb))::text, ''),
                  true) is not null as exact
  from unnest($jobs::bigint[], $run_leases::bigint[], $logs::text[]) as l (job_id, run_lease, logs)
