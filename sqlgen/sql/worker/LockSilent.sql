-- Locks a worker's row for the rest of the transaction, if its last heartbeat is still the one at $2 timestamptz. Its next
-- heartbeat waits meanwhile. If one is under way, this waits for it, and sees it. $1 bigint: the worker.
--
-- Columns: locked boolean.
with same as materialized (
  select w.worker_id
    from {schema}.workers w
   where w.worker_id = $1 and w.beat_at = $2
     for no key update
)
select exists (select from same) as locked
