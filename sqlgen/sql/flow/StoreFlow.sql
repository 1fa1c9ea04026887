-- Stores what a limited claim has changed. Old rows are found as their readers find them, by the newest revision.
--
-- A lookup examines every index entry of its key on the page, and marks none as dead, because it stops at the newest. Groups
-- and ordering keys therefore count their own revisions, and the deletion walks over the last few, which marks them. A new
-- row starts at the queue's revision, which is above that of any earlier row of its key.
--
-- $1 text: the queue. $2 to $17: the columns of flow_queues.
-- $18 text[]: groups to delete. Groups to store: $19 text[], names; $20 to $25 bigint[], running, level, level_at, due, turn and
-- servings; $26 bigint[], the eight numbers of each one's lines.
-- $27 and $28 text[]: ordering keys to delete. Keys to store: $29 and $30 text[]; $31 to $33 bigint[], head, running and cursor.
-- $34 bigint[]: receipts to delete. Attempts to store: $35 and $36 bigint[], receipts and jobs; $37 and $38 text[], their keys.
-- $39 bigint: the flow's expires_from. $40 bigint[]: the groups' expiry. $41 bigint: the flow's heads.
-- Columns: revision bigint.
with old_flow as (
  delete from {schema}.flow_queues f
   where f.ctid = (select o.ctid from {schema}.flow_queues o where o.queue = $1 order by o.revision desc limit 1)
),
groups as materialized (
  select n.*, o.revision
    from unnest((select $19::text[] || $18::text[]), $20::bigint[], $21::bigint[], $22::bigint[], $23::bigint[], $24::bigint[],
                $25::bigint[], $40::bigint[])
         with ordinality as n (group_name, running, level, level_at, due, turn, servings, expires, place)
    left join lateral (select o.revision from {schema}.flow_groups o
                        where o.queue = $1 and o.group_name = n.group_name order by o.revision desc limit 1) as o on true
),
old_groups as (
  delete from {schema}.flow_groups g
   where g.ctid = any (array(
           select (select o.ctid from {schema}.flow_groups o
                    where o.queue = $1 and o.group_name = n.group_name and o.revision between n.revision - 4 and n.revision
                    order by o.revision limit 1)
             from groups n))
),
new_groups as (
  insert into {schema}.flow_groups (revision, running, level, level_at, due, turn, servings, lines, queue, group_name, expires)
  select coalesce(n.revision + 1, $2::bigint), n.running, n.level, n.level_at, n.due, n.turn, n.servings,
         ($26::bigint[])[n.place * 8 - 7:n.place * 8], $1::text, n.group_name, n.expires
    from groups n
   where n.running is not null
),
orders as materialized (
  select n.*, o.revision
    from unnest((select $29::text[] || $27::text[]), $30::text[] || $28::text[], $31::bigint[], $32::bigint[], $33::bigint[])
         as n (group_name, order_name, head, running, after_number)
    left join lateral (select o.revision from {schema}.flow_orders o
                        where o.queue = $1 and o.group_name = n.group_name and o.order_name = n.order_name
                        order by o.revision desc limit 1) as o on true
),
old_orders as (
  delete from {schema}.flow_orders k
   where k.ctid = any (array(
           select (select o.ctid from {schema}.flow_orders o
                    where o.queue = $1 and o.group_name = n.group_name and o.order_name = n.order_name
                      and o.revision between n.revision - 4 and n.revision
                    order by o.revision limit 1)
             from orders n))
),
new_orders as (
  insert into {schema}.flow_orders (revision, head, running, after_number, queue, group_name, order_name)
  select coalesce(n.revision + 1, $2), n.head, n.running, n.after_number, $1, n.group_name, n.order_name
    from orders n
   where n.head is not null
),
old_attempts as (
  delete from {schema}.flow_attempts a
   where a.ctid = any (array(
           select (select o.ctid from {schema}.flow_attempts o where o.queue = $1 and o.receipt_id = n.receipt_id)
             from unnest((select $34::bigint[])) as n (receipt_id)))
),
new_attempts as (
  insert into {schema}.flow_attempts (receipt_id, job_id, queue, group_name, order_name)
  select n.receipt_id, n.job_id, $1, n.group_name, n.order_name
    from unnest($35::bigint[], $36::bigint[], $37::text[], $38::text[]) as n (receipt_id, job_id, group_name, order_name)
)
insert into {schema}.flow_queues
       (revision, epoch, version, clock, read_at, checked_at, running, level, level_at, counter, due_from, attempts_from,
        rekey_after, review_from, sweep_group, sweep_order, queue, expires_from, heads)
values ($2, $3::bigint, $4::bigint, $5::bigint, $6::timestamptz, $7::bigint, $8::bigint, $9::bigint, $10::bigint, $11::bigint,
        $12::bigint, $13::bigint, $14::bigint, $15::text, $16::text, $17::text, $1, $39::bigint, $41::bigint)
returning revision
