-- Gives parked jobs new keys and numbers. Rows are deleted and inserted again, because workers have no UPDATE privilege. The
-- join is FULL so that PostgreSQL must hash it.
--
-- A job that is gone must not become a head, and COMMIT follows in the same flush, so the statement fails then.
--
-- @param $jobs bigint[]
-- @param $lanes bigint[]: empty.
-- @param $groups text[], $orders text[], $priorities smallint[], $numbers bigint[]: as in ParkJobs.sql.
-- @return jobs bigint
with {unparked},
placed as materialized (
  select j.*, a.group_name, a.order_name, a.priority, a.number
    from taken j
    full join unnest((select $jobs::bigint[]), $groups::text[], $orders::text[], $priorities::smallint[], $numbers::bigint[])
         as a (job_id, group_name, order_name, priority, number) on a.job_id = j.job_id
),
parked as (
  insert into {schema}.deferred_jobs
         (job_id, lane_id, run_at, created_at, run_lease, attempt, max_attempts, kind, args, payload, unique_key, unique_states,
          due_at, flow_number, flow_priority, flow_queue, flow_group, flow_order)
  select j.job_id, j.lane_id, j.run_at, j.created_at, j.run_lease, j.attempt, j.max_attempts, j.kind, j.args, j.payload,
         j.unique_key, j.unique_states, j.due_at, j.number, j.priority, j.flow_queue, j.group_name, j.order_name
    from placed j
   where j.job_id is not null
)
select {schema}.expect_parked(count(*), cardinality($jobs::bigint[])) as jobs from taken
