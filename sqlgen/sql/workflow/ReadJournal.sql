-- Reads the promises of the job $1 bigint, by name. Columns: see leaf/promise.sql.

-- [all] A job that is being retried has its earlier outcome.
select {promise}
  from (select p.job_id, p.name, p.kind, p.secret, coalesce(p.outcome, p.earlier_outcome) as outcome, p.value, p.deadline
          from {schema}.promises p where p.job_id = $1) as p
 order by p.name

-- [one] $2 text: the name.
select {promise} from {schema}.promises p where p.job_id = $1 and p.name = $2
