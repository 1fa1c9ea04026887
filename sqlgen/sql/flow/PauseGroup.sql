-- @param $queue text, $group text
-- @param $span_us bigint: microseconds, or NULL for no end.
-- @return outcome text: changed or not_grouped.
select case when not {has_groups} then 'not_grouped'
            else 'changed' || {schema}.pause_group($queue::text, $group::text, interval '1 us' * $span_us::bigint)::text end as outcome
