-- Adds `doubt` to the members that attempts leave in their jobs' payloads, after any LeaveLogs.sql: see leaf/left_logs.sql.
-- Also adds `traced` to their errors, after any LeaveDetails.sql.
--
-- @param $jobs bigint[], $run_leases bigint[]
-- @param $doubts text[]: as JSON.
-- @return exact boolean
select set_config('awa.logs', (l.members || d.members)::text, true)
         || set_config('awa.details', (l.details || d.details)::text, true) is not null as exact
  from (select coalesce(nullif(current_setting('awa.logs', true), ''), '{}')::jsonb as members,
               coalesce(nullif(current_setting('awa.details', true), ''), '{}')::jsonb as details offset 0) as l
 cross join lateral (
   select coalesce(jsonb_object_agg(r.run, coalesce(l.members -> r.run, '{}') || jsonb_build_object('doubt', a.doubt::jsonb)), '{}') as members,
          coalesce(jsonb_object_agg(r.run, coalesce(l.details -> r.run, '{}') || jsonb_build_object('traced', true)), '{}') as details
     from unnest($jobs::bigint[], $run_leases::bigint[], $doubts::text[]) as a (job_id, run_lease, doubt)
    cross join lateral (select a.job_id || ':' || a.run_lease as run) as r) as d
