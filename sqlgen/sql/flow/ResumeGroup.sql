-- @param $queue text, $group text
-- @return outcome text: changed, unchanged or not_grouped.
select case when not {has_groups} then 'not_grouped'
            when {schema}.resume_group($queue::text, $group::text) then 'changed' else 'unchanged' end as outcome
