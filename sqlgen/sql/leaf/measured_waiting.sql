-- Counts up to $limit unclaimed jobs of the slot {slot}, or all if $limit is NULL, and finds the oldest. Reads no more rows than
-- it counts, and one for each gap of the evidence.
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
counted as (
  select f.bytes
    from stretches s
    join spent p on p.lane_id = s.lane_id
   cross join lateral (
     select pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0) as bytes
       from {schema}.ready_entries_{slot} r
      where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
        and not p.positions @> r.lane_seq
      limit $limit) as f
   limit $limit
)
select c.jobs, c.bytes, o.job_id, o.lane_seq, o.lane_id, l.queue, o.run_at as due_since
  from oldest o
 cross join (select count(*) as jobs, coalesce(sum(bytes), 0)::bigint as bytes from counted) as c
  left join {schema}.queue_lanes l on l.lane_id = o.lane_id
