-- Pauses a queue. An earlier pause of the same stays if it lasts as long. Claims that begin after the COMMIT take none of
-- the queue's jobs. Names are qualified, because this may run under a caller's search path.
--
-- @param $queue text: empty for all queues.
-- @param $until timestamptz: when the pause ends by itself, NULL for never.
-- @param $by text: who pauses it.
-- @param $reason text
-- @return exact boolean: true.
with stored as (
  insert into {schema}.pauses as p (queue, paused_at, until, paused_by, reason)
  values ($queue::text, pg_catalog.statement_timestamp(), coalesce($until::timestamptz, 'infinity'), $by::text, $reason::text)
      on conflict (queue) do update
     set paused_at = excluded.paused_at, until = excluded.until, paused_by = excluded.paused_by, reason = excluded.reason
   where p.until operator(pg_catalog.<) excluded.until
)
select true as exact
