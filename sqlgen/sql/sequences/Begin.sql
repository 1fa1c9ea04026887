-- Begins a transaction without the role's time limits: its statements read more the larger
-- the installation is. All settings end with the transaction.
begin isolation level read committed; set local jit = off; set local max_parallel_workers_per_gather = 0;
set local statement_timeout = 0; set local lock_timeout = '5s'; set local search_path = '';
select from set_config('transaction_timeout', '0', true) where current_setting('transaction_timeout', true) is not null
