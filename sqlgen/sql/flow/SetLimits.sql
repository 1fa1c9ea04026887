-- @return outcome text: changed, unchanged, halted, ordered or paused.

-- [set]
-- @param {StoreDeclaredLimits}: all but the queue and the last three may be NULL.
-- set_limits returns a void, which is never NULL: the condition only orders the calls.
select case when {schema}.has_other_halts($queue::text, $group_by::text, $order_by::text) then 'halted'
            when {schema}.has_other_order($queue, $group_by, $order_by) then 'ordered'
            when exists (select from {schema}.queue_limits q join {schema}.group_pauses p on p.queue = q.queue
                          where q.queue = $queue and q.group_by is not null and q.group_by is distinct from $group_by
                            and p.until > statement_timestamp()) then 'paused'
            when {schema}.set_limits($queue, $running::int, $rate::int, interval '1 us' * $period_us::bigint, $burst::int, $group_by,
                                     $group_running::int, $group_rate::int, interval '1 us' * $group_period_us::bigint, $group_burst::int, $order_by)::text is not null
            then 'changed' || {schema}.set_fairness($queue, $fair_by::text)::text
                           || {schema}.allow_unordered($queue, $allow_unordered::boolean)::text
                           || {schema}.halt_on_failure($queue, $halt_on_failure::boolean)::text
       end as outcome

-- [remove]
-- @param $queue text
select case when {schema}.has_other_halts($queue::text, null, null) then 'halted'
            when exists (select from {schema}.queue_limits q join {schema}.group_pauses p on p.queue = q.queue
                          where q.queue = $queue and q.group_by is not null and p.until > statement_timestamp()) then 'paused'
            when {schema}.remove_limits($queue) then 'changed' else 'unchanged' end as outcome
