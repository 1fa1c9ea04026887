-- Reads the state and the place of the stored jobs among the distinct ids $jobs. Each place is searched only for the
-- jobs that the earlier places lack. Only a running, compactly completed or deleted job costs a lookup of its own.
--
-- The planner never sees the number of jobs, so it keeps one generic plan and hashes each IN. OFFSET keeps the probes probes.
-- A damaged job is still reported: a missing name is empty, and a time that is out of range is NULL.
--
-- @param $jobs bigint[]
-- @return job_id bigint: ascending.
-- @return state text, kind text, queue text, lane_id bigint, stored text
-- @return lane_seq bigint: for 'lane'.
-- @return history_slot int: for 'history'.
-- @return due_at timestamptz, ended_at timestamptz
with {ready_first},
named as materialized (
  select $jobs::bigint[] as jobs where not exists (select from ready_first)
),
ended as materialized (
  select distinct on (d.job_id) d.job_id, d.state, d.kind, d.lane_id, d.ready_slot, d.finalized_at, b.args is not null as has_args,
         case when d.state <> 'cancelled' or b.run_at <= statement_timestamp() then null
              -- After a retry, these jobs wait again: a dependant, which is snoozed for a century, and a job in a sleep or a wait.
              when b.run_at > statement_timestamp() + interval '18000 days' and b.payload ->> 'tracked' = 'after' then null
              when exists (select from {schema}.promises p
                            where p.job_id = d.job_id and p.deadline > statement_timestamp()
                              and (p.outcome is null or p.settled_at > d.finalized_at)
                           offset 0) then null
              else b.run_at end as due_at
    from (select d.* from {schema}.done_entries d where d.job_id = any ((select jobs from named)::bigint[]) offset 0) as d
    left join lateral {body} on true
   order by d.job_id, d.lane_seq desc
),
not_ended as materialized (
  select unnest(n.jobs) as job_id from named n except select e.job_id from ended e
),
kept as materialized (
  select p.job_id, case p.outcome when 'failed' then 'failed' else 'cancelled' end as state, p.body ->> 'kind' as kind,
         case when p.body ->> 'lane_id' ~ '^[0-9]{1,18}$' then (p.body ->> 'lane_id')::bigint else 0 end as lane_id
    from not_ended n
   cross join lateral (select p.job_id, p.outcome, coalesce(p.body, p.kept_body) as body
                         from {schema}.promises p
                        where p.job_id = n.job_id and p.name = '' and {is_restorable}
                        limit 1) as p
),
not_kept as materialized (
  select n.job_id from not_ended n except select k.job_id from kept k
),
deferred as materialized (
  select d.job_id, d.kind, d.lane_id, d.run_at, d.flow_queue is not null as is_parked,
         case when {is_suspended} then 'waiting_external' when d.flow_queue is not null then 'available' else d.state end as state
    from not_kept n
   cross join lateral (select d.* from {deferred_by_id} where d.job_id between n.job_id and n.job_id order by d.job_id limit 1) as d
),
sought as materialized (
  select array_agg(n.job_id order by n.job_id) as jobs, min(n.job_id) as lo, max(n.job_id) as hi, count(*) as n
    from (select n.job_id from not_kept n except select d.job_id from deferred d) as n
  having count(*) > 0
),
{unmoved},
newest as materialized (
  select distinct on (r.job_id) r.*
    from (select r.* from unmoved r
           union all
          select r.job_id, r.kind, r.ready_slot, r.lane_id, r.lane_seq, r.created_at
            from {schema}.ready_entries r
           where r.moved_job_id = any ((select jobs from sought)::bigint[]) and r.moved_job_id is not null) as r
   order by r.job_id, r.lane_seq desc, r.created_at
),
lanes as materialized (
  select l.ready_slot, l.lane_id, max(l.lane_seq) as hi,
         range_agg(int8range(l.lane_seq, l.lane_seq, '[]')) - int8multirange(int8range(null, {spent_to}, '(]')) as positions
    from newest l
   group by l.ready_slot, l.lane_id
),
-- All lanes share one sequence, so their positions form one set.
unspent as materialized (
  select coalesce(range_agg(u.range), '{}') as positions
    from lanes l
   cross join lateral (
     select coalesce(range_agg(e.range), '{}') as positions
       from (select unnest(e.ranges) as range
               from {schema}.ready_claim_attempt_batches e
              where e.ready_slot = l.ready_slot and e.lane_id = l.lane_id and e.last_seq >= lower(l.positions)
                and e.first_seq <= l.hi and int8range(e.first_seq, e.last_seq, '[]') && l.positions
             offset 0) as e) as spent
   cross join unnest(l.positions - spent.positions) as u (range)
),
-- The function has a later snapshot. If the job has moved on by then, it was running in this one, unless claims passed it over.
ready as materialized (
  select r.job_id, r.kind, r.lane_id, r.lane_seq,
         case when (select positions from unspent) @> r.lane_seq then 'available'
              else (select case when j.state in ('running', 'waiting_external', 'completed') then j.state
                                when exists (select from {schema}.ready_claim_attempt_batches e
                                              where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id
                                                and e.last_seq >= r.lane_seq and e.ranges @> r.lane_seq
                                             offset 0) then 'running'
                                else 'available' end
                      from {schema}.load_job(r.job_id) as j) end as state
    from newest r
),
found (job_id, state, kind, lane_id, stored, lane_seq, history_slot, due_at, ended_at) as (
  select e.job_id, e.state, e.kind, e.lane_id, case when e.has_args or e.state = 'completed' then 'history' else 'without_args' end,
         null::bigint, e.ready_slot, e.due_at, case when e.state <> 'completed' then e.finalized_at end
    from ended e
   union all
  select k.job_id, k.state, k.kind, k.lane_id, 'kept', null, null, null, null from kept k
   union all
  select d.job_id, d.state, d.kind, d.lane_id, case when d.is_parked then 'parked' else 'deferred' end, null, null,
         case when d.state in ('scheduled', 'retryable') then d.run_at end, null
    from deferred d
   union all
  select r.job_id, r.state, r.kind, r.lane_id, case r.state when 'available' then 'lane' when 'completed' then 'history' else 'claimed' end,
         r.lane_seq, null, null, null
    from ready r
   where r.state is not null
)
select f.job_id, f.state, coalesce(f.kind, '') as kind,
       coalesce((select l.queue from {schema}.queue_lanes l where l.lane_id = f.lane_id), '') as queue,
       f.lane_id, f.stored, f.lane_seq, f.history_slot,
       case when f.due_at > statement_timestamp() and f.due_at < '9999-12-31 23:59:59.999999+00' then f.due_at end as due_at,
       case when isfinite(f.ended_at) and f.ended_at < {parked_at} then f.ended_at end as ended_at
  from found f
 order by f.job_id
