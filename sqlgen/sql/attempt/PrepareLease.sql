-- Settings for TakeLease; a script without an answer. Losing a lease in a crash does no harm, so the commit waits for
-- neither the disk nor a standby.
set local synchronous_commit = off; set local lock_timeout = '1s'
