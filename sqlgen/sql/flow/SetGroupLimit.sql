-- $1 text: the queue. $2 text: the group. $3 to $6: running, rate, period in microseconds and burst, or NULL.
-- Columns: outcome text: changed, unchanged or not_grouped.
select case when not {has_groups} then 'not_grouped'
            when {schema}.set_group_limit($1::text, $2::text, $3::int, $4::int, interval '1 us' * $5::bigint, $6::int)
            then 'changed' else 'unchanged' end as outcome
