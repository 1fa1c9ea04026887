-- Runs between FindOverdue and CloseAttempts, under the fences. FindOverdue takes its snapshot before its fences, so it can miss
-- an extension that commits in between. This statement sees that lease, and names its claim with a time that no claim has:
-- CloseAttempts then skips the claim (leaf/same_history.sql), and the next rescue finds its other overdue attempts.
--
-- It also does the work of LeaveProgress.sql, so that a rescue needs no further statement.
--
-- @param {given_progress}, $receipts bigint[]
-- @return exact boolean
select set_config('awa.progress', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, l.value)::text, ''), true) is not null
   and set_config('awa.claims', coalesce((
         select jsonb_object_agg(({batch_of_receipt})::text, 0)::text
           from {schema}.leases c
          where c.{heap_scan} and c.deadline_at > statement_timestamp() and c.receipt_id = any ($receipts::bigint[])), ''), true) is not null
       as exact
{given_progress}
