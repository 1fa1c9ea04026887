-- Reads the promises of the job $job, by name.
--
-- @param $job bigint
-- @return {promise}

-- [all] A tracked job that is being retried has its earlier outcome. For an untracked job, that could outlast a later failure.
-- @return settled_at timestamptz
select {promise}, p.settled_at
  from (select p.job_id, p.name, p.kind, p.secret, p.value, p.deadline, p.settled_at,
               coalesce(p.outcome, case when p.secret is not null then p.earlier_outcome end) as outcome
          from {schema}.promises p where p.job_id = $job) as p
 order by p.name

-- [one]
-- @param $name text
select {promise} from {schema}.promises p where p.job_id = $job and p.name = $name
