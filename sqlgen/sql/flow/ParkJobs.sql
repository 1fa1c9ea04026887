-- Moves unclaimed jobs from their lanes to deferred_jobs. Their positions are spent as in MovePositions.sql.
--
-- A lagging sequence can repeat the id of a deferred job. The new job then gets another, or it would fail every claim.
--
-- @param $queue text
-- @param $spent_to bigint: no lane of the queue will have a waiting job up to this position.
-- @param $slots int[], $lanes bigint[], $positions bigint[], $groups text[]: of each job.
-- @param $orders text[]: its ordering key, or NULL.
-- @param $priorities smallint[]: NULL behind a head.
-- @param $numbers bigint[]: its arrival number.
-- @return jobs bigint
with taken as materialized (
  select r.*, a.group_name, a.order_name, a.priority, a.number
    from unnest((select $slots::int[]), $lanes::bigint[], $positions::bigint[], $groups::text[], $orders::text[], $priorities::smallint[], $numbers::bigint[])
         as a (slot, lane_id, lane_seq, group_name, order_name, priority, number)
   cross join lateral (select r.* from {schema}.ready_entries r
                        where r.ready_slot = a.slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq offset 0) as r
),
tombstoned as (
  insert into {schema}.ready_tombstones (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select t.ready_slot, t.ready_generation, t.lane_id, t.lane_seq, t.job_id, statement_timestamp() from taken t
),
covered as (
  insert into {schema}.ready_claim_attempt_batches
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, spent_to, ranges)
  select t.ready_slot, 0, t.ready_generation, t.lane_id, min(t.lane_seq), max(t.lane_seq), statement_timestamp(), $spent_to::bigint,
         range_agg(int8range(t.lane_seq, t.lane_seq, '[]'))
    from taken t
   group by t.ready_slot, t.ready_generation, t.lane_id
),
parked as (
  insert into {schema}.deferred_jobs
         (job_id, lane_id, run_at, created_at, run_lease, attempt, max_attempts, kind, args, payload, unique_key, unique_states,
          due_at, flow_number, flow_priority, flow_queue, flow_group, flow_order)
  select case when (select true from {deferred_by_id} where d.job_id between t.job_id and t.job_id order by d.job_id limit 1)
                or lag(t.job_id) over (order by t.job_id) = t.job_id then nextval({position_seq}) else t.job_id end,
         t.lane_id, {parked_at}, t.created_at, t.run_lease, t.attempt, t.max_attempts, t.kind, t.args, t.payload,
         t.unique_key, t.unique_states, t.run_at, t.number, t.priority, $queue::text, t.group_name, t.order_name
    from taken t
)
select count(*) as jobs from taken
