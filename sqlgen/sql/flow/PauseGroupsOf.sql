-- Pauses the groups of attempts that this transaction closes. Their rows in flow_attempts stay until a claim sees the
-- closures, and with them these pauses.
--
-- @param $receipts bigint[], $spans_us bigint[]
select {schema}.append_group_pause(p.queue, p.group_name, statement_timestamp() + interval '1 us' * p.us)
  from (select a.queue, a.group_name, max(n.us) as us
          from unnest($receipts::bigint[], $spans_us::bigint[]) as n (receipt_id, us)
         cross join {schema}.queue_limits q
         cross join lateral (select a.* from {schema}.flow_attempts a
                              where a.queue = q.queue and a.receipt_id = n.receipt_id offset 0) as a
         where q.{heap_scan} and q.group_by is not null
         group by a.queue, a.group_name) as p
