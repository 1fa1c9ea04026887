-- Reads the messages in the mailbox $mailbox of the job $job after the number $after, in order.
--
-- @param $job bigint, $mailbox text, $after bigint
-- @return number bigint, value jsonb
select m.number, m.value
  from {schema}.messages m
 where m.job_id = $job and m.mailbox = $mailbox and m.number > $after and m.value is not null
 order by m.number
