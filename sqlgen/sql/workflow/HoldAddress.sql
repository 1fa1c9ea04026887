-- Gives the address $3 text to the signal $2 text of the job $1 bigint. Under the attempt's lock.
--
-- Columns, in one row or none: job_id bigint, the live job that holds the address instead.
select h.job_id from {schema}.hold_address($1, $2, $3) as h (job_id) where h.job_id is not null
