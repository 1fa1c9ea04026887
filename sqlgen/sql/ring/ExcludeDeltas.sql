-- Locks the slot's queue_terminal_count_deltas against everyone (ACCESS EXCLUSIVE) until the transaction
-- ends. A script without an answer; fails with lock_not_available (55P03) if it is not free in time.
{take_locks}
