-- Reads up to $3 bigint members of the batch with the handle $1 text, after the id $2 bigint. Columns: see leaf/promise.sql.
select {promise} from {schema}.read_members($1, $2, $3) as p order by p.job_id
