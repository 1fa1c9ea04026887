-- Lifts the role's time limits, because the following statements read more the larger the installation is, and lets the
-- planner scan whole slots. A script without an answer. All settings end with the transaction.
set local jit = off; set local max_parallel_workers_per_gather = 0; set local enable_seqscan = on; set local plan_cache_mode = auto;
set local statement_timeout = 0; set local lock_timeout = '5s';
select from set_config('transaction_timeout', '0', true) where current_setting('transaction_timeout', true) is not null
