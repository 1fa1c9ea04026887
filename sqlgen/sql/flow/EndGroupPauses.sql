-- Unlike resume_group, this does not update the row of the limits: within a transaction, each update of that row is slower than the last.
--
-- @param $queue text, $groups text[]
delete from {schema}.group_pauses p where p.queue = $queue::text and p.group_name = any ($groups::text[])
