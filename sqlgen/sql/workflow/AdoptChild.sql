-- Records that the job $parent has spawned the job or batch $child, whose outcome is then retained.
--
-- @param $parent bigint, $child bigint
-- @param $bond text: `attached` or `detached`.
-- @param $step text: the step that spawned it.
with named as (update {schema}.promises p set awaited = $child where p.job_id = $parent and p.name = $step)
insert into {schema}.needs (job_id, on_job, gates, child)
select $parent, p.job_id, false, $bond from {schema}.promises p where p.job_id = $child and p.name = '' for key share
    on conflict do nothing
