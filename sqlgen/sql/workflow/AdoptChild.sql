-- Records that the job $1 bigint has spawned the job or batch $2 bigint, whose outcome is then retained. $3 text: `attached`
-- or `detached`. $4 text: the step that spawned it.
with named as (update {schema}.promises p set awaited = $2 where p.job_id = $1 and p.name = $4)
insert into {schema}.needs (job_id, on_job, gates, child)
select $1, p.job_id, false, $3 from {schema}.promises p where p.job_id = $2 and p.name = '' for key share
    on conflict do nothing
