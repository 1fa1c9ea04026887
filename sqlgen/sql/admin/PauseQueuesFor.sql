-- Pauses distinct queues for a time, and locks their rows in the given order. A pause that is in force keeps its start, author
-- and reason, and the later end. If it lasts long enough it is not locked either, since a caller's transaction may hold it.
--
-- @param $by text: who pauses them.
-- @param $queues text[], $spans_us bigint[], $reasons text[]
insert into {schema}.pauses as p (queue, paused_at, until, paused_by, reason)
select n.queue, statement_timestamp(), e.until, $by::text, n.reason
  from unnest($queues::text[], $spans_us::bigint[], $reasons::text[]) with ordinality as n (queue, us, reason, place)
 cross join lateral (select statement_timestamp() + interval '1 us' * n.us as until) as e
 where not exists (select from {schema}.pauses o where o.queue = n.queue and o.until >= e.until)
 order by n.place
    on conflict (queue) do update
   set until = excluded.until,
       paused_at = case when p.until > excluded.paused_at then p.paused_at else excluded.paused_at end,
       paused_by = case when p.until > excluded.paused_at then p.paused_by else excluded.paused_by end,
       reason = case when p.until > excluded.paused_at then p.reason else excluded.reason end
 where p.until < excluded.until
