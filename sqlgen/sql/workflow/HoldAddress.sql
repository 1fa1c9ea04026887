-- Gives the address $address to the signal $signal of the job $job. Under the attempt's lock.
--
-- @param $job bigint, $signal text, $address text
-- @return job_id bigint: in one row or none, the live job that holds the address instead.
select h.job_id from {schema}.hold_address($job, $signal, $address) as h (job_id) where h.job_id is not null
