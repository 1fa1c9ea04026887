-- Stores what a limited claim has changed. Old rows are found as their readers find them, by the newest revision.
--
-- A lookup examines every index entry of its key on the page, and marks none as dead, because it stops at the newest. Groups
-- and ordering keys therefore count their own revisions, and the deletion walks over the last few, which marks them. A new
-- row starts at the queue's revision, which is above that of any earlier row of its key.
--
-- The scalars are the columns of flow_queues. The rows of $idle_groups, $ended_orders and $released are deleted, and the other
-- arrays are the columns of the rows to store. $group_lines has eight numbers for each group. $receipts has only the
-- first attempts: ClaimInPlace.sql and then ServeJobs.sql have noted the receipts of the others.
--
-- @param $queue text, $revision bigint, $epoch bigint, $version bigint, $clock bigint, $read_at timestamptz, $checked_at bigint
-- @param $running bigint, $level bigint, $level_at bigint, $counter bigint, $due_from bigint, $attempts_from bigint
-- @param $rekey_after bigint, $review_from text, $sweep_group text, $sweep_order text
-- @param $idle_groups text[], $groups text[], $group_running bigint[], $group_levels bigint[], $group_levels_at bigint[]
-- @param $group_due bigint[], $group_turns bigint[], $group_servings bigint[], $group_lines bigint[]
-- @param $ended_groups text[], $ended_orders text[], $order_groups text[], $orders text[], $order_heads bigint[]
-- @param $order_running bigint[], $order_cursors bigint[]
-- @param $released bigint[], $receipts bigint[], $attempt_jobs bigint[], $attempt_groups text[], $attempt_orders text[]
-- @param $expires_from bigint, $group_expires bigint[], $heads bigint
-- @return revision bigint
with old_flow as (
  delete from {schema}.flow_queues f
   where f.ctid = (select o.ctid from {schema}.flow_queues o where o.queue = $queue order by o.revision desc limit 1)
),
groups as materialized (
  select n.*, o.revision
    from unnest((select $groups::text[] || $idle_groups::text[]), $group_running::bigint[], $group_levels::bigint[], $group_levels_at::bigint[], $group_due::bigint[], $group_turns::bigint[],
                $group_servings::bigint[], $group_expires::bigint[])
         with ordinality as n (group_name, running, level, level_at, due, turn, servings, expires, place)
    left join lateral (select o.revision from {schema}.flow_groups o
                        where o.queue = $queue and o.group_name = n.group_name order by o.revision desc limit 1) as o on true
),
old_groups as (
  delete from {schema}.flow_groups g
   where g.ctid = any (array(
           select (select o.ctid from {schema}.flow_groups o
                    where o.queue = $queue and o.group_name = n.group_name and o.revision between n.revision - 4 and n.revision
                    order by o.revision limit 1)
             from groups n))
),
new_groups as (
  insert into {schema}.flow_groups (revision, running, level, level_at, due, turn, servings, lines, queue, group_name, expires)
  select coalesce(n.revision + 1, $revision::bigint), n.running, n.level, n.level_at, n.due, n.turn, n.servings,
         ($group_lines::bigint[])[n.place * 8 - 7:n.place * 8], $queue::text, n.group_name, n.expires
    from groups n
   where n.running is not null
),
orders as materialized (
  select n.*, o.revision
    from unnest((select $order_groups::text[] || $ended_groups::text[]), $orders::text[] || $ended_orders::text[], $order_heads::bigint[], $order_running::bigint[], $order_cursors::bigint[])
         as n (group_name, order_name, head, running, after_number)
    left join lateral (select o.revision from {schema}.flow_orders o
                        where o.queue = $queue and o.group_name = n.group_name and o.order_name = n.order_name
                        order by o.revision desc limit 1) as o on true
),
old_orders as (
  delete from {schema}.flow_orders k
   where k.ctid = any (array(
           select (select o.ctid from {schema}.flow_orders o
                    where o.queue = $queue and o.group_name = n.group_name and o.order_name = n.order_name
                      and o.revision between n.revision - 4 and n.revision
                    order by o.revision limit 1)
             from orders n))
),
new_orders as (
  insert into {schema}.flow_orders (revision, head, running, after_number, queue, group_name, order_name)
  select coalesce(n.revision + 1, $revision), n.head, n.running, n.after_number, $queue, n.group_name, n.order_name
    from orders n
   where n.head is not null
),
old_attempts as (
  delete from {schema}.flow_attempts a
   where a.ctid = any (array(
           select (select o.ctid from {schema}.flow_attempts o where o.queue = $queue and o.receipt_id = n.receipt_id)
             from unnest((select $released::bigint[])) as n (receipt_id)))
),
new_attempts as (
  insert into {schema}.flow_attempts (receipt_id, job_id, queue, group_name, order_name)
  select n.receipt_id, n.job_id, $queue, n.group_name, n.order_name
    from unnest($receipts::bigint[] || nullif(current_setting('awa.claimed_receipts', true), '')::bigint[]
                                    || nullif(current_setting('awa.served_receipts', true), '')::bigint[],
                $attempt_jobs::bigint[], $attempt_groups::text[], $attempt_orders::text[]) as n (receipt_id, job_id, group_name, order_name)
   where n.job_id is not null
  returning receipt_id
)
insert into {schema}.flow_queues
       (revision, epoch, version, clock, read_at, checked_at, running, level, level_at, counter, due_from, attempts_from,
        rekey_after, review_from, sweep_group, sweep_order, queue, expires_from, heads)
values ($revision, $epoch::bigint, $version::bigint, $clock::bigint, $read_at::timestamptz, $checked_at::bigint, $running::bigint, $level::bigint, $level_at::bigint, $counter::bigint,
        $due_from::bigint, least($attempts_from::bigint, (select min(a.receipt_id) from new_attempts a)),
        $rekey_after::bigint, $review_from::text, $sweep_group::text, $sweep_order::text, $queue, $expires_from::bigint, $heads::bigint)
returning revision
