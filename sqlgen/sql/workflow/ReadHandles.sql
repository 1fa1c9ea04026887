-- Reads the promises that the handles $1 text[] name. Columns: see leaf/promise.sql.
select {promise} from {schema}.read_promises($1) as p order by p.job_id, p.name collate "C"
