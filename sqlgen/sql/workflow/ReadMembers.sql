-- Reads up to $limit members of the batch with the handle $batch, after the id $after.
--
-- @param $batch text, $after bigint, $limit bigint
-- @return {promise}
select {promise} from {schema}.read_members($batch, $after, $limit) as p order by p.job_id
