-- Finds the first unclaimed jobs of all of a queue's lanes in one snapshot, by position. One window covers them all. A queue
-- with keys gives a page of jobs; another gives as many of each priority as could start.
--
-- A low priority's backlog holds the window back, so each lane also starts from its newest evidence. Only a large job, or one
-- whose counters are at their end, can be unreadable (H87).
--
-- Returns one row for the search, in which `seen` is not NULL, with the columns up to `left_from`. The other rows are the jobs, by
-- position. Their keys are also noted for the next steps (noted_keys.sql).
--
-- @param $queue text
-- @param $seen text, $frontier bigint, $sample_positions bigint[], $sample_xids bigint[]: the window, as in ClaimReady.sql.
-- @param $page bigint: the jobs of a page.
-- @param $bytes_max bigint: bytes at most, of a page or of each priority.
-- @param $capacity bigint: jobs that the worker can take.
-- @param $slot int, $generation bigint, $strays bigint: the window's only segment, as in ClaimReady.sql.
-- @param $past_burst boolean: whether more jobs than the rate's burst could start, because some have expired.
-- @return seen text, lanes bigint, epoch bigint: the epoch is NULL without limits.
-- @return open_segment bigint, strays bigint: as in ReadPosition.sql.
-- @return left_from bigint: the first position that a limit left behind, or NULL.
-- @return job_id bigint, lane_id bigint: the search's own row has a lane with a job that cannot be claimed, or NULL.
-- @return ready_slot int, lane_seq bigint, group_name text, order_name text, rejoins boolean, is_last_attempt boolean, is_expired boolean
with {ready_first},
keys as materialized (
  select q.epoch, q.group_by, q.order_by, coalesce(q.group_by, q.order_by) is not null as are_set,
         case when coalesce(q.group_by, q.order_by) is null
              then least($capacity::bigint, q.running, case when not $past_burst::boolean then q.burst end) else $page::bigint end as jobs
    from {schema}.queue_limits q
   where q.queue = $queue and not q.is_removed
),
lanes as materialized (
  select l.lane_id, case when (select k.are_set from keys k) then 0 else l.priority end as line
    from {schema}.queue_lanes l
   where l.queue = $queue
),
bounds as materialized (
  select pg_current_snapshot() as seen, {window_low} as low,
         coalesce(pg_sequence_last_value({open_segment_seq}), 0) as open_segment,
         coalesce(pg_sequence_last_value({strays_seq}), 0) as strays
    from (select $seen::text::pg_snapshot as seen, $frontier::bigint as frontier, $sample_positions::bigint[] as positions, $sample_xids::bigint[] as xids) as w
   where not exists (select from ready_first)
),
spent as materialized (
  select null::int as ready_slot, l.lane_id,
         case when l.has_older then {spent_above}
              else coalesce(l.positions, '{}') + int8multirange(int8range(1, l.low + 1)) end as positions
    from (select n.lane_id, greatest(b.low, e.spent_to) as low, e.positions,
                 e.nth = 8 and e.last_seq > greatest(b.low, e.spent_to) as has_older
            from lanes n
           cross join bounds b
           cross join lateral (
             select max(e.spent_to) as spent_to, max(e.nth) as nth, min(e.last_seq) as last_seq, range_agg(e.range) as positions
               from (select e.spent_to, e.last_seq, row_number() over () as nth, unnest(e.ranges) as range
                       from (select e.* from {schema}.ready_claim_attempt_batches{in_slot} e
                              where e.lane_id = n.lane_id and e.last_seq > b.low
                              order by e.last_seq desc
                              limit 8) as e) as e) as e
           where exists (select from keys) and ($slot::int is null or (b.open_segment, b.strays) = ($generation::bigint * 1024 + $slot, $strays::bigint))
          offset 0) as l
),
{stretches},
found as materialized (
  select r.*, r.nth <= (select k.jobs from keys k) and (r.bytes_so_far <= $bytes_max::bigint or r.nth = 1) as is_taken
    from (select distinct n.line from lanes n) as x
   cross join lateral (
     select r.*, row_number() over w as nth, sum({weight}) over w as bytes_so_far, {weight} as bytes
       from (select r.*
               from stretches s
              cross join lateral (
                select r.ready_slot, r.lane_id, r.lane_seq, r.job_id, r.attempt, r.max_attempts, r.run_lease, r.created_at, r.args, r.payload, r.rejoins
                  from {schema}.ready_entries{in_slot} r
                 where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
                   and not (select p.positions from spent p where p.lane_id = s.lane_id) @> r.lane_seq
                 order by r.lane_seq
                 limit (select k.jobs + 1 from keys k)) as r
              where (select n.line from lanes n where n.lane_id = s.lane_id) = x.line
              order by r.lane_seq
              limit (select k.jobs + 1 from keys k)) as r
     window w as (order by r.lane_seq rows unbounded preceding)) as r
),
taken as materialized (
  select r.*, case when r.bytes > 1000 or r.attempt = 32767 or r.run_lease = 9223372036854775807
                   then {schema}.claim_error(r.attempt, r.run_lease, r.args, r.payload) is not null end as is_unreadable
    from found r
   where r.is_taken
),
arrivals as materialized (
  select r.job_id, r.lane_id, r.ready_slot, r.lane_seq, f.group_name, f.order_name, r.rejoins, r.attempt >= r.max_attempts - 1 as is_last_attempt,
         {is_expired} as is_expired
    from (select r.* from taken r where r.is_unreadable is not true offset 0) as r
   cross join keys k
   cross join {flow_keys}
)
select b.seen::text as seen, (select count(*) from lanes) as lanes, (select k.epoch from keys k) as epoch, b.open_segment, b.strays,
       (select min(r.lane_seq) from found r where not r.is_taken) as left_from, null::bigint as job_id,
       (select min(r.lane_id) from taken r where r.is_unreadable) as lane_id, null::int as ready_slot, null::bigint as lane_seq,
       null::text as group_name, null::text as order_name, null::boolean as rejoins, null::boolean as is_last_attempt, null::boolean as is_expired
  from bounds b
 where (select set_config('awa.arrived_keys', coalesce(jsonb_agg(array[a.group_name, a.order_name])::text, ''), true)
          from (select distinct a.group_name, a.order_name from arrivals a) as a) is not null
 union all
select null, null, null, null, null, null, a.* from arrivals a
 order by lane_seq
