-- Fails jobs of a lane that no claim can take: spends their positions, and writes their wide rows
-- and deltas to their ready rows' segments, or among the dead letters if their queue keeps these (H87).
-- Runs under LockLane, so that jobs found unclaimed stay unclaimed. Args are copied as stored, not unpacked.
--
-- @param $lane bigint
-- @param $limit bigint: unclaimed jobs looked at.
-- @param $errors_kept bigint: of one job.
-- @return job_id bigint, lane_id bigint
with lanes as materialized (select $lane::bigint as lane_id),
{unclaimed},
next as materialized (
  select r.*
    from stretches s
    join spent p on p.ready_slot = s.ready_slot and p.lane_id = s.lane_id
   cross join lateral (
     select r.*
       from {schema}.ready_entries r
      where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit $limit) as r
   order by r.lane_seq
   limit $limit
),
unclaimable as materialized (
  select n.*, e.error
    from next n
   cross join lateral (select {schema}.claim_error(n.attempt, n.run_lease, n.args, n.payload) as error offset 0) as e
   where e.error is not null
),
tombstoned as (
  insert into {schema}.ready_tombstones (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select u.ready_slot, u.ready_generation, u.lane_id, u.lane_seq, u.job_id, statement_timestamp() from unclaimable u
),
-- If the queue halts on a failure, its unclaimed jobs up to the last of those. A key that cannot be read has no other jobs.
ordered as materialized (
  select k.queue, f.group_name, f.order_name, r.job_id, r.lane_seq,
         r.lane_seq = min(r.lane_seq) over (partition by f.group_name, f.order_name) as is_first
    from {schema}.queue_limits k
    join {schema}.queue_lanes l on l.queue = k.queue
   cross join lateral (
     select r.job_id, r.lane_seq, r.args
       from {schema}.ready_entries r
      where r.lane_id = l.lane_id and r.lane_seq <= (select max(u.lane_seq) from unclaimable u)
        and r.lane_seq > (select coalesce(max(e.spent_to), 0) from {schema}.ready_claim_attempt_batches e where e.lane_id = l.lane_id)
        and not exists (select from {schema}.ready_claim_attempt_batches e
                         where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id and e.last_seq >= r.lane_seq and e.ranges @> r.lane_seq
                        offset 0)
        and {schema}.claim_error(0::smallint, 0, r.args #> string_to_array(k.group_by, chr(31)), r.args #> string_to_array(k.order_by, chr(31))) is null
     offset 0) as r
   cross join {flow_keys}
   where k.halt_on_failure and k.queue = (select q.queue from {schema}.queue_lanes q where q.lane_id = $lane) and f.order_name is not null
),
-- The retry of a job that has halted its key runs first. So a job that has others ahead of it pauses the key instead.
halted as (
  insert into {schema}.halted_keys (queue, group_name, order_name, job_id)
  select j.queue, j.group_name, j.order_name,
         case when coalesce(j.job_id = (select o.head from {schema}.flow_orders o
                                         where o.queue = j.queue and o.group_name = j.group_name and o.order_name = j.order_name
                                         order by o.revision desc limit 1), j.is_first) then j.job_id else 0 end
    from ordered j
   where j.lane_seq in (select u.lane_seq from unclaimable u)
      on conflict do nothing
),
{dead_letters},
covered as (
  insert into {schema}.ready_claim_attempt_batches
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, ranges)
  select u.ready_slot, 0, u.ready_generation, u.lane_id, u.lane_seq, u.lane_seq, statement_timestamp(),
         int8multirange(int8range(u.lane_seq, u.lane_seq, '[]'))
    from unclaimable u
),
written as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
  select coalesce(l.slot, u.ready_slot), u.attempt, u.max_attempts, coalesce(l.generation, u.ready_generation),
         u.lane_id, u.lane_seq, u.job_id, u.run_lease, statement_timestamp(), u.run_at, u.created_at, 'failed', u.kind, u.args,
         k.payload || jsonb_build_object('errors',
           jsonb_path_query_array(k.payload, '$.errors[last - $older to last]', jsonb_build_object('older', $errors_kept::bigint - 2))
           || jsonb_build_array(jsonb_build_object(
                'attempt', u.attempt, 'error', u.error,
                'at', to_char(statement_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')))),
         u.unique_key, u.unique_states
    from unclaimable u
    left join dead_letters l on true
   -- Drops the payload if it may be the part that can't be read.
   cross join lateral (select case when jsonb_typeof(u.payload) = 'object' and pg_column_size(u.payload) <= 1000000
                                   then u.payload else '{}' end as payload) as k
  returning ready_slot, ready_generation, lane_id, job_id, state
),
appended as (
  insert into {schema}.queue_terminal_count_deltas
         (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
  select d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, count(*), d.state
    from written d
   group by 1, 2, 3, 4, 6
)
select job_id, lane_id from written
