-- Stores the receive $name of the job $job unless it exists. If it is unsettled, it gets the first message of $mailbox after the
-- number $after, or else the next that is sent. Under the attempt's lock, and before WritePromise.sql, which begins its wait.
--
-- @param $job bigint, $mailbox text, $name text, $after bigint
select {schema}.receive_message($job, $mailbox, $name, $after)
