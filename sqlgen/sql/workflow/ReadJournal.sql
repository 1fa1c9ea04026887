-- Reads the promises of the job $1 bigint, by name. Columns: see leaf/promise.sql; for all, also settled_at timestamptz.

-- [all] A tracked job that is being retried has its earlier outcome. For an untracked job, that could outlast a later failure.
select {promise}, p.settled_at
  from (select p.job_id, p.name, p.kind, p.secret, p.value, p.deadline, p.settled_at,
               coalesce(p.outcome, case when p.secret is not null then p.earlier_outcome end) as outcome
          from {schema}.promises p where p.job_id = $1) as p
 order by p.name

-- [one] $2 text: the name.
select {promise} from {schema}.promises p where p.job_id = $1 and p.name = $2
