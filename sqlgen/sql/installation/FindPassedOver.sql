-- Finds lanes with unclaimed jobs in the slot that no claim would find, because evidence covers
-- their positions. Each claimed or cancelled row is counted once, in its own slot's evidence;
-- covered rows beyond that count were passed over.
--
-- @return lane_id bigint, jobs bigint
with spent as materialized (
  select l.lane_id, {spent_above} as positions
    from (select distinct r.lane_id, 0::bigint as low from {schema}.ready_entries_{slot} r) as l
),
covered as (
  select r.lane_id, count(*) as n
    from {schema}.ready_entries_{slot} r
    join spent s on s.lane_id = r.lane_id and s.positions @> r.lane_seq
   group by r.lane_id
),
accounted as (
  select e.lane_id, sum({accounted}) as n
    from {schema}.ready_claim_attempt_batches_{slot} e
   group by e.lane_id
)
select c.lane_id, (c.n - coalesce(a.n, 0))::bigint as jobs
  from covered c
  left join accounted a on a.lane_id = c.lane_id
 where c.n > coalesce(a.n, 0)
 order by c.lane_id
