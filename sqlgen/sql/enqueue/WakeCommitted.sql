-- Notifies as Wake does, for those of the transactions that have committed; says which ones are still open.
--
-- pg_xact_status refuses ids that were not given out yet, as after a failover that lost some: those count as open.
--
-- @param $channel text
-- @param $xids bigint[], $payloads text[]: the transactions' ids, and a payload for each.
-- @return xid bigint, open boolean, _ void, _ text
select t.xid, t.state operator(pg_catalog.=) 'in progress' as open,
       case when t.state operator(pg_catalog.=) 'committed'
             and (select pg_catalog.pg_notification_queue_usage()) operator(pg_catalog.<) 0.5
            then pg_catalog.pg_notify($channel, t.payload) end,
       pg_catalog.set_config('synchronous_commit', 'off', true)
  from (select a.xid, a.payload,
               case when a.xid operator(pg_catalog.<) pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())::text::bigint
                    then pg_catalog.pg_xact_status(a.xid::text::pg_catalog.xid8)
                    else 'in progress' end as state
          from unnest($xids::bigint[], $payloads::text[]) as a (xid, payload)
        offset 0) as t
