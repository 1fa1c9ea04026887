-- Pauses a queue. An earlier pause of the same stays if it lasts as long. Claims that begin after the COMMIT take none of
-- the queue's jobs. Names are qualified, because this may run under a caller's search path.
--
-- $1 text: the queue, empty for all queues. $2 timestamptz: when the pause ends by itself, NULL for never.
-- $3 text: who pauses it. $4 text: the reason.
-- Columns: exact bool, true.
with stored as (
  insert into {schema}.pauses as p (queue, paused_at, until, paused_by, reason)
  values ($1::text, pg_catalog.statement_timestamp(), coalesce($2::timestamptz, 'infinity'), $3::text, $4::text)
      on conflict (queue) do update
     set paused_at = excluded.paused_at, until = excluded.until, paused_by = excluded.paused_by, reason = excluded.reason
   where p.until operator(pg_catalog.<) excluded.until
)
select true as exact
