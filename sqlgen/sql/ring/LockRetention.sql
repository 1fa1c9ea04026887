-- Excludes changes to the stored retention until the transaction ends. A script without an answer; fails with
-- lock_not_available (55P03) if the lock is not free in time.
--
-- It locks dead_letter_queues, the other table of retention settings, as programs of v063 do.
-- The mode blocks neither readers nor pg_dump.
{take_locks}
