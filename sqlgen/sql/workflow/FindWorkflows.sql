-- Finds up to $limit batches and workflows in the state $state, among the $rows registrations below the id $before.
-- A workflow is a job with steps, parents or children that is neither a member nor an attached child. A job that others depend
-- on is one only while it is failed. Untracked jobs fail without settling their registration, so history decides that.
--
-- Ranges and orders force the indexes. If most needs belong to a few large batches, the planner would expect EXISTS to end at
-- once, and read the whole table for each job that has none.
--
-- @param $state text, $before bigint, $rows bigint, $limit bigint
-- @return reached bigint: the lowest id of the range.
-- @return {promise}: highest id first, without results. If nothing is found, there is one row, whose job_id is NULL.
with scanned as materialized (
  select p.job_id, p.name, p.kind, p.secret, p.outcome, p.deadline
    from {schema}.promises p
   where p.job_id > 0 and p.job_id < $before::bigint and p.name = ''
   order by p.job_id desc
   limit $rows::bigint
),
bounds as materialized (
  select min(s.job_id) as low, max(s.job_id) as high from scanned s
),
failed as materialized (
  select d.job_id from {schema}.done_entries d
   where d.job_id between (select b.low from bounds b) and (select b.high from bounds b) and d.state = 'failed'
)
select b.low as reached, {promise}
  from bounds b
  left join (
    select p.*, null::jsonb as value
      from (select s.*, s.job_id in (select f.job_id from failed f) as is_failed from scanned s order by s.job_id desc offset 0) as p
     where case
       when (p.outcome is null and not p.is_failed) <> ($state::text = 'unfinished') then false
       when p.kind = 'batch' then
         p.outcome is null
         or ($state::text = 'failed') = (p.outcome = 'failed' or p.outcome = 'completed' and (
              select true from {schema}.needs n
               where n.job_id between p.job_id and p.job_id
                 and (select m.outcome = 'failed' from {schema}.promises m where m.job_id = n.on_job and m.name = '')
               order by n.job_id limit 1) is true)
       when p.is_failed <> ($state::text = 'failed') then false
       when (select true from {schema}.needs n
              where n.on_job between p.job_id and p.job_id
                and (n.child = 'attached'
                     or n.gates and (not p.is_failed
                                     or (select o.kind = 'batch' from {schema}.promises o where o.job_id = n.job_id and o.name = '')))
              order by n.on_job limit 1) then false
       else coalesce(
         (select true from {schema}.promises s where s.job_id between p.job_id and p.job_id and s.name > '' order by s.job_id limit 1),
         (select true from {schema}.needs n where n.job_id between p.job_id and p.job_id order by n.job_id limit 1),
         (select true from {schema}.needs n
           where p.is_failed and n.on_job between p.job_id and p.job_id and n.gates order by n.on_job limit 1)) end
     order by p.job_id desc
     limit $limit::bigint) as p on true
 order by p.job_id desc
