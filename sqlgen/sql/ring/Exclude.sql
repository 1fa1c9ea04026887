-- Locks all child tables of one slot of a ring against everyone (ACCESS EXCLUSIVE) until the
-- transaction ends (R032-14). A script without an answer; fails with lock_not_available (55P03) if
-- a lock is not free in time.
{take_locks}
