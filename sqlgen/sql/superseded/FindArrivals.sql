-- Finds the first unclaimed jobs of all of a queue's lanes in one snapshot, by position. One window covers them all.
--
-- $1 text: the queue. $2 to $5: the window, as in ClaimReady.sql. $6 bigint: jobs at most. $7 bigint: bytes at most.
--
-- Columns, in the one row where seen is not NULL: seen text; lanes bigint; epoch bigint, NULL without limits; bounded bool;
-- lane_id bigint: a lane with a job that cannot be claimed, or NULL. In one row a job, by position: job_id bigint, lane_id
-- bigint, ready_slot int, lane_seq bigint, group_name text, order_name text.
--
-- Only a large job, or one whose counters are at their end, can be unreadable (H87).
with {ready_first},
lanes as materialized (select l.lane_id from {schema}.queue_lanes l where l.queue = $1),
keys as materialized (select q.epoch, q.group_by, q.order_by from {schema}.queue_limits q where q.queue = $1 and not q.is_removed),
bounds as materialized (
  select pg_current_snapshot() as seen, {window_low} as low
    from (select $2::text::pg_snapshot as seen, $3::bigint as frontier, $4::bigint[] as positions, $5::bigint[] as xids) as w
   where not exists (select from ready_first)
),
spent as materialized (
  select null::int as ready_slot, l.lane_id, {spent_above} as positions
    from (select k.lane_id, {known_low} as low
            from (select n.lane_id, b.low from lanes n cross join bounds b where exists (select from keys)) as k
          offset 0) as l
),
{stretches},
found as materialized (
  select r.*, sum({weight}) over (order by r.lane_seq rows unbounded preceding) as bytes_so_far, {weight} as bytes
    from (select r.*
            from stretches s
           cross join lateral (
             select r.ready_slot, r.lane_id, r.lane_seq, r.job_id, r.attempt, r.run_lease, r.args, r.payload
               from {schema}.ready_entries r
              where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
                and not (select p.positions from spent p where p.lane_id = s.lane_id) @> r.lane_seq
              order by r.lane_seq
              limit (select $6::bigint)) as r
           order by r.lane_seq
           limit (select $6::bigint)) as r
),
taken as materialized (
  select r.*, case when r.bytes > 1000 or r.attempt = 32767 or r.run_lease = 9223372036854775807
                   then {schema}.claim_error(r.attempt, r.run_lease, r.args, r.payload) is not null end as is_unreadable
    from found r
   where r.bytes_so_far <= $7::bigint or r.bytes_so_far = r.bytes
)
select b.seen::text as seen, (select count(*) from lanes) as lanes, (select k.epoch from keys k) as epoch,
       (select count(*) = $6 or count(*) > (select count(*) from taken) from found) as bounded, null::bigint as job_id,
       (select min(r.lane_id) from taken r where r.is_unreadable) as lane_id, null::int as ready_slot, null::bigint as lane_seq,
       null::text as group_name, null::text as order_name
  from bounds b
 union all
select null, null, null, null, r.job_id, r.lane_id, r.ready_slot, r.lane_seq, f.group_name, f.order_name
  from (select r.* from taken r where r.is_unreadable is not true offset 0) as r
 cross join keys k
 cross join {flow_keys}
 order by lane_seq
