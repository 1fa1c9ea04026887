-- Reads the graph from which core decides which of the slot's expired failures a repair needs (core/src/ring/prune/needs.rs). It
-- follows needs in both directions, and stops at jobs that are unfinished or have succeeded.
--
-- BETWEEN keeps each lookup of needs an index probe: if one batch owns most of the table, `=` would scan it for every member.
--
-- $1 timestamptz: the cutoff, NULL when the floor is off.
-- Columns, by job: those of an owner in ReadNeeds.sql; expired bigint: its expired failures in this slot, or else NULL, and then
-- slot int and finalized_at timestamptz of its latest failure or cancellation, if one is stored; owners bigint[].
with recursive expired as materialized (
  select d.job_id, count(*) as n
    from (select d.*
            from {schema}.done_entries_{slot} d
           where (select exists (select from {schema}.promises)) and d.state = 'failed' and not {is_carried}
             and (select p.kept_body is not null
                         or exists (select from {schema}.needs n where n.on_job between p.job_id and p.job_id order by n.on_job offset 0)
                         or exists (select from {schema}.needs n where n.job_id between p.job_id and p.job_id order by n.job_id offset 0)
                    from {schema}.promises p where p.job_id = d.job_id and p.name = '')
          offset 0) as d
   cross join lateral {body}
   group by d.job_id
), reached (job_id, expired) as (
  select e.job_id, e.n from expired e
   union
  select n.job_id, null
    from reached r
   cross join lateral (
     select n.job_id from {schema}.needs n where n.on_job between r.job_id and r.job_id
      union all
     select n.on_job from {schema}.needs n where n.job_id between r.job_id and r.job_id
     offset 0) as n
   where r.expired is not null
      or (select p.outcome <> 'completed' from {schema}.promises p where p.job_id = r.job_id and p.name = '')
), nodes as materialized (
  select r.expired, p.*
    from (select r.job_id, max(r.expired) as expired from reached r group by r.job_id) as r
   cross join lateral (
     select p.job_id, p.kind, p.outcome, p.earlier_outcome, p.is_strict is true as is_strict, p.body is not null as is_stopped,
            p.kept_body is not null as is_kept
       from {schema}.promises p where p.job_id = r.job_id and p.name = '' offset 0) as p
   where p.outcome is distinct from 'completed'
), stored as materialized (
  select distinct on (d.job_id) d.job_id, d.ready_slot as slot, d.finalized_at
    from {schema}.done_entries d
   where (select exists (select from nodes)) and d.state <> 'completed'
     and d.job_id = any (array(select p.job_id from nodes p where p.expired is null and p.outcome is not null and p.kind = 'job'))
   order by d.job_id, d.finalized_at desc
)
-- Every stored job has a node. The join is FULL because that cannot become a nested loop.
select p.*, s.slot, s.finalized_at,
       array(select n.job_id from {schema}.needs n
              where (p.expired is not null or coalesce(p.outcome, p.earlier_outcome) is not null)
                and n.on_job between p.job_id and p.job_id
              order by n.on_job, n.job_id) as owners
  from nodes p
  full join stored s on s.job_id = p.job_id
 order by p.job_id
