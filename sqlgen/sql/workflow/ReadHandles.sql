-- Reads the promises that the handles $handles name.
--
-- @param $handles text[]
-- @return {promise}
select {promise} from {schema}.read_promises($handles) as p order by p.job_id, p.name collate "C"
