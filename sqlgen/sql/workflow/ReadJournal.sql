-- Reads the promises of the job $1 bigint, by name. Columns: see leaf/promise.sql.

-- [all]
select {promise} from {schema}.promises p where p.job_id = $1 order by p.name

-- [one] $2 text: the name.
select {promise} from {schema}.promises p where p.job_id = $1 and p.name = $2
