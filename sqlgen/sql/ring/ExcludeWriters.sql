-- Locks the slot's ready_entries, receipt_completion_tombstones and done_entries against writers
-- (SHARE) until the transaction ends; readers and claims go on. A script without an answer; fails
-- with lock_not_available (55P03) if a lock is not free in time.
{take_locks}
