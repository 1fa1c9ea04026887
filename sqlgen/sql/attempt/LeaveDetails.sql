-- Tells CloseAttempts.sql in the same transaction which details the errors of attempts have.
--
-- $1 bigint[]: jobs. $2 bigint[]: run leases. $3 text[]: details.
--
-- Columns: exact boolean.
select set_config('awa.details', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, jsonb_build_object('detail', l.detail))::text, ''),
                  true) is not null as exact
  from unnest($1::bigint[], $2::bigint[], $3::text[]) as l (job_id, run_lease, detail)
