-- Adds `doubt` to the members that attempts leave in their jobs' payloads, after any LeaveLogs.sql: see leaf/left_logs.sql.
--
-- $1 bigint[]: jobs. $2 bigint[]: run leases.
--
-- Columns: exact boolean.
select set_config('awa.logs', (l.members || d.members)::text, true) is not null as exact
  from (select coalesce(nullif(current_setting('awa.logs', true), ''), '{}')::jsonb as members offset 0) as l
 cross join lateral (
   select coalesce(jsonb_object_agg(a.job_id || ':' || a.run_lease,
                                    coalesce(l.members -> (a.job_id || ':' || a.run_lease), '{}')
                                      || jsonb_build_object('doubt', a.run_lease)), '{}') as members
     from unnest($1::bigint[], $2::bigint[]) as a (job_id, run_lease)) as d
