-- Reads up to $limit relatives of the job or batch $job for each relation. A job's own batch comes first, and those that
-- have completed come last. Pending, failed and cancelled ones take turns, each by id, so that none of these hides another.
--
-- @param $job bigint, $limit bigint
-- @return relation text: see core's `Relation`.
-- @return is_detached boolean
-- @return {promise}: without results.
with links (relation, job_id, child) as (
  select 'parent', n.on_job, n.child from {schema}.needs n where n.job_id = $job and n.gates
   union all
  select 'dependant', n.job_id, n.child from {schema}.needs n where n.on_job = $job and n.gates
   union all
  select 'spawner', n.job_id, n.child from {schema}.needs n where n.on_job = $job and n.child is not null
   union all
  select 'child', n.on_job, n.child from {schema}.needs n where n.job_id = $job and n.child is not null
),
turns as (
  select l.relation, l.child is not distinct from 'detached' as is_detached, p.*,
         row_number() over (partition by l.relation, p.outcome order by p.job_id) as turn
    from links l
   cross join lateral (select p.job_id, p.name, p.kind, p.secret, p.outcome, null::jsonb as value, p.deadline
                         from {schema}.promises p
                        where p.job_id = l.job_id and p.name = ''
                       offset 0) as p
)
select p.relation, p.is_detached, {promise}
  from (select t.*, row_number() over (partition by t.relation
                                       order by (t.relation, t.kind) <> ('dependant', 'batch'), t.outcome is not distinct from 'completed',
                                                t.turn, t.outcome desc nulls first) as place
          from turns t) as p
 where p.place <= $limit::bigint
 order by array_position(array['parent', 'dependant', 'spawner', 'child'], p.relation), p.place
