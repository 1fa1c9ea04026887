-- A full notification queue fails the transaction that notifies. So nothing is sent once half of it
-- is in use: listeners poll as well (H44).
--
-- Commits without waiting for the disk: a crash of the server loses notifications anyway, and
-- commits that notify pass one at a time, each with its wait.
--
-- @param $channel text, $payloads text[]
select pg_catalog.pg_notify($channel, w.payload), pg_catalog.set_config('synchronous_commit', 'off', true)
  from pg_catalog.unnest($payloads::text[]) as w (payload)
 where (select pg_catalog.pg_notification_queue_usage()) operator(pg_catalog.<) 0.5
