-- $1 text: the queue. $2 text: the group. $3 bigint: microseconds, or NULL for no end.
-- Columns: outcome text: changed or not_grouped.
select case when not {has_groups} then 'not_grouped'
            else 'changed' || {schema}.pause_group($1::text, $2::text, interval '1 us' * $3::bigint)::text end as outcome
