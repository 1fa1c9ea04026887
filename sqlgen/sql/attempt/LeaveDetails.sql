-- Tells CloseAttempts.sql in the same transaction which details the errors of attempts have.
--
-- @param $jobs bigint[], $run_leases bigint[], $details text[]
-- @return exact boolean
select set_config('awa.details', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, jsonb_build_object('detail', l.detail))::text, ''),
                  true) is not null as exact
  from unnest($jobs::bigint[], $run_leases::bigint[], $details::text[]) as l (job_id, run_lease, detail)
