-- @param $queue text, $group text
-- @param $running int, $rate int, $period_us bigint, $burst int: or NULL.
-- @return outcome text: changed, unchanged or not_grouped.
select case when not {has_groups} then 'not_grouped'
            when {schema}.set_group_limit($queue::text, $group::text, $running::int, $rate::int, interval '1 us' * $period_us::bigint, $burst::int)
            then 'changed' else 'unchanged' end as outcome
