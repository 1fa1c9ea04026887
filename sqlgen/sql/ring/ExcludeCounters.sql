-- Locks all done_entries against writers (SHARE), and all queue_terminal_count_deltas and
-- queue_terminal_live_counts against everyone (ACCESS EXCLUSIVE), until the transaction ends. A
-- script without an answer; fails with lock_not_available (55P03) if a lock is not free in time.
{take_locks}
