-- Ends the caller's part of a transaction, before the engine's statements that end an attempt in it. Deferred constraints
-- are checked first: that may run code of the caller's, and nobody waits for a fence meanwhile. The second command changes
-- nothing at READ COMMITTED, and is an error at any other level. Only COMMIT is due after the engine's statements, so its
-- client has less time for it than in Begin.sql. That file and AvoidScans.sql explain the other settings. The last one tells
-- FenceAttempt.sql that this is a transaction: a caller may have ended it by a COMMIT of its own.
set constraints all immediate; set transaction isolation level read committed; set local jit = off; set local max_parallel_workers_per_gather = 0; set local enable_seqscan = off; set local idle_in_transaction_session_timeout = '2s'; set local search_path = ''; set local awa.ending = 'on';
-- Only a warning shows that the commit's wait for the synchronous standby was cancelled.
select set_config('client_min_messages', 'warning', true) where current_setting('client_min_messages') = 'error'
