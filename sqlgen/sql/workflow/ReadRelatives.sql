-- Reads up to $2 bigint relatives of the job or batch $1 bigint for each relation. A job's own batch comes first, and those that
-- have completed come last. Pending, failed and cancelled ones take turns, each by id, so that none of these hides another.
--
-- Columns: relation text, see core's `Relation`; is_detached bool; those of leaf/promise.sql, without results.
with links (relation, job_id, child) as (
  select 'parent', n.on_job, n.child from {schema}.needs n where n.job_id = $1 and n.gates
   union all
  select 'dependant', n.job_id, n.child from {schema}.needs n where n.on_job = $1 and n.gates
   union all
  select 'spawner', n.job_id, n.child from {schema}.needs n where n.on_job = $1 and n.child is not null
   union all
  select 'child', n.on_job, n.child from {schema}.needs n where n.job_id = $1 and n.child is not null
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
 where p.place <= $2::bigint
 order by array_position(array['parent', 'dependant', 'spawner', 'child'], p.relation), p.place
