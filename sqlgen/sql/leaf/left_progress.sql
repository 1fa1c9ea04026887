-- Reads what LeaveProgress.sql and LeaveLogs.sql have said in this transaction: objects with a value for each job and run lease,
-- as `7:1`. NULL for most transactions.
left_progress as materialized (
  select nullif(current_setting('awa.progress', true), '')::jsonb as progress,
         nullif(current_setting('awa.logs', true), '')::jsonb as logs
)
