-- Makes the unsettled signal $mailbox of the job $job a mailbox. Under the attempt's lock.
--
-- @param $job bigint, $mailbox text
update {schema}.promises p set last_sent = coalesce(p.last_sent, 0), last_read = 0, deadline = null
 where p.job_id = $job and p.name = $mailbox and p.outcome is null and p.last_read is null
