-- Reads the graph from which core decides which of the slot's expired failures a repair needs (core/src/ring/prune/needs.rs). It
-- follows needs in both directions, and stops at jobs that are unfinished or have succeeded.
--
-- BETWEEN keeps each lookup of needs an index probe: if one batch owns most of the table, `=` would scan it for every member.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @return job_id bigint, kind text, outcome text: in no order. These and the next are as for an owner in leaf/page_of_needs.sql.
-- @return earlier_outcome text, is_strict boolean, is_stopped boolean, is_kept boolean
-- @return batch_failed_at timestamptz
-- @return expired bigint: its expired failures in this slot, or else NULL.
-- @return slot int, finalized_at timestamptz: then of its latest failure or cancellation, if one is stored.
-- @return owners bigint[]
with recursive registrations as not materialized (
  select p.job_id, p.kind, p.outcome, p.earlier_outcome, p.is_strict is true as is_strict, p.body is not null as is_stopped,
         p.kept_body is not null as is_kept, case when p.is_strict and p.outcome = 'failed' then p.settled_at end as batch_failed_at
    from {schema}.promises p
   where p.name = '' and p.outcome is distinct from 'completed'
), reached as (
  select d.lane_seq as expired_seq, p.*
    from {schema}.done_entries_{slot} d
   cross join lateral (
     select p.* from registrations p
      where p.job_id = d.job_id
        and (exists (select from {schema}.needs n where n.on_job between p.job_id and p.job_id order by n.on_job offset 0)
             or exists (select from {schema}.needs n where n.job_id between p.job_id and p.job_id order by n.job_id offset 0))
        -- Naming p keeps this lookup from running for plain jobs.
        and exists (select from {body} where p.job_id = d.job_id offset 0)
     offset 0) as p
   where (select exists (select from {schema}.promises)) and d.state = 'failed' and not {is_carried}
   union
  select null, p.*
    from reached r
   cross join lateral (
     select n.job_id from {schema}.needs n where n.on_job between r.job_id and r.job_id
      union all
     select n.on_job from {schema}.needs n where n.job_id between r.job_id and r.job_id
     offset 0) as n
   cross join lateral (select p.* from registrations p where p.job_id = n.job_id offset 0) as p
   where r.expired_seq is not null or r.outcome is not null
), nodes as materialized (
  select distinct on (r.job_id) r.job_id, r.kind, r.outcome, r.earlier_outcome, r.is_strict, r.is_stopped, r.is_kept, r.batch_failed_at,
         nullif(count(r.expired_seq) over (partition by r.job_id), 0) as expired
    from reached r
), stored as materialized (
  select distinct on (d.job_id) d.job_id, d.ready_slot as slot, d.finalized_at
    from {schema}.done_entries d
   where (select exists (select from nodes)) and d.state <> 'completed'
     and d.job_id = any (array(select p.job_id from nodes p where p.expired is null and p.outcome is not null and p.kind = 'job'))
   order by d.job_id, d.finalized_at desc
)
select p.job_id, p.kind, p.outcome, p.earlier_outcome, p.is_strict, p.is_stopped, p.is_kept, p.batch_failed_at, p.expired, s.slot, s.finalized_at,
       array(select n.job_id from {schema}.needs n
              where (p.expired is not null or coalesce(p.outcome, p.earlier_outcome) is not null)
                and n.on_job between p.job_id and p.job_id) as owners
  from nodes p
  -- Every stored job has a node. The join is FULL because that cannot become a nested loop.
  full join stored s on s.job_id = p.job_id
