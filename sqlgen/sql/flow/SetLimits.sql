-- Columns: outcome text: changed, unchanged or ordered.

-- [set]
-- $1 text: the queue. $2 to $5: its running, rate, period in microseconds and burst. $6 text: group_by. $7 to $10: the same
-- four for each group. $11 text: order_by. $12 text: fair_by. All but the first and the last may be NULL.
-- set_limits returns a void, which is never NULL: the condition only orders the calls.
select case when {schema}.has_other_order($1::text, $6::text, $11::text) then 'ordered'
            when {schema}.set_limits($1, $2::int, $3::int, interval '1 us' * $4::bigint, $5::int, $6,
                                     $7::int, $8::int, interval '1 us' * $9::bigint, $10::int, $11)::text is not null
            then 'changed' || {schema}.set_fairness($1, $12::text)::text
       end as outcome

-- [remove]
-- $1 text: the queue.
select case when {schema}.remove_limits($1::text) then 'changed' else 'unchanged' end as outcome
