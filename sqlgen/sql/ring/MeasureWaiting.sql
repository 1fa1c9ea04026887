-- Counts the unclaimed jobs of the slot, up to a bound, and finds the oldest: these jobs block the slot's
-- prune (ProbePendingReady). Reads no more rows than it counts, and one for each gap of the evidence.
--
-- $1 bigint: count so many at most.
-- Columns, in one row, or none where no job is unclaimed: jobs bigint; bytes bigint, of args and payloads as stored;
-- and of the oldest: job_id bigint, lane_seq bigint, lane_id bigint, queue text, NULL where no queue has the lane,
-- due_since timestamptz.
with recursive {pending},
oldest as materialized (
  select f.*
    from stretches s
    join spent p on p.lane_id = s.lane_id
   cross join lateral (
     select r.lane_id, r.lane_seq, r.job_id, r.run_at
       from {schema}.ready_entries_{slot} r
      where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      order by r.lane_seq
      limit 1) as f
   order by f.lane_seq
   limit 1
),
counted as materialized (
  select f.bytes
    from stretches s
    join spent p on p.lane_id = s.lane_id
   cross join lateral (
     select pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0) as bytes
       from {schema}.ready_entries_{slot} r
      where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      limit $1) as f
   limit $1
)
select (select count(*) from counted) as jobs, (select coalesce(sum(bytes), 0)::bigint from counted) as bytes,
       o.job_id, o.lane_seq, o.lane_id, l.queue,
       o.run_at as due_since
  from oldest o
  left join {schema}.queue_lanes l on l.lane_id = o.lane_id
