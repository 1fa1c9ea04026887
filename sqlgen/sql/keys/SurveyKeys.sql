-- Reads what RetakeKeys.sql would find for the failed and cancelled jobs among $jobs, without taking locks. Includes the
-- pruned jobs that a retry would restore.
--
-- @param $jobs bigint[]
-- @return {RetakeKeys}
with {ready_first},
named as materialized (
  select $jobs::bigint[] as jobs where not exists (select from ready_first)
),
wanted as materialized (
  select d.job_id, b.unique_key, b.unique_states
    from (select d.* from {schema}.done_entries d where d.job_id = any ((select jobs from named)::bigint[]) offset 0) as d
   cross join lateral {body}
   where d.state <> 'completed'
   union all
  select p.job_id, case when p.body ->> 'unique_key' ~ '^[0-9a-f]{64}$' then decode(p.body ->> 'unique_key', 'hex') end,
         case when p.body ->> 'unique_states' ~ '^[0-9]$' then (p.body ->> 'unique_states')::bigint end
    from (select distinct unnest(n.jobs) as job_id from named n) as n
   cross join lateral (select p.job_id, coalesce(p.body, p.kept_body) as body
                         from {schema}.promises p
                        where p.job_id = n.job_id and p.name = ''
                          and case when coalesce(p.body, p.kept_body) ->> 'unique_key' is not null then {is_restorable} end
                        limit 1) as p
),
{wanted_keys}
