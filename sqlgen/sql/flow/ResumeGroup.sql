-- $1 text: the queue. $2 text: the group.
-- Columns: outcome text: changed, unchanged or not_grouped.
select case when not {has_groups} then 'not_grouped'
            when {schema}.resume_group($1::text, $2::text) then 'changed' else 'unchanged' end as outcome
