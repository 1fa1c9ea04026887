-- Closes the mailbox $mailbox of the job $job. Under the attempt's lock. A retry from an earlier step reopens it, like any signal.
--
-- @param $job bigint, $mailbox text
update {schema}.promises p set outcome = 'completed', settled_at = clock_timestamp(), receiver = null
 where p.job_id = $job and p.name = $mailbox and p.outcome is null and p.last_read is not null
