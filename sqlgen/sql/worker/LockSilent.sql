-- Locks a worker's row for the rest of the transaction, if its last heartbeat is still the one at $beat_at. Its next
-- heartbeat waits meanwhile. If one is under way, this waits for it, and sees it.
--
-- @param $worker bigint, $beat_at timestamptz
-- @return locked boolean
with same as materialized (
  select w.worker_id
    from {schema}.workers w
   where w.worker_id = $worker and w.beat_at = $beat_at
     for no key update
)
select exists (select from same) as locked
