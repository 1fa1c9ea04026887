-- Appends a wake-up for the watches on the promises of $jobs.
--
-- @param $jobs bigint[]
insert into {schema}.wake_ups values ($jobs::bigint[])
