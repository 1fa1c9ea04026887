-- Counts the dead letters of the slot: those to be kept, whether failed or completed, as `carried`, and the others; and compares the slot's counters with
-- them. They have bodies of their own.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @return carried bigint, failed bigint, other bigint, bodies_missing bigint, compact bigint, kept bigint, passed_over bigint
-- @return {miscounted}: all as in SurveyTerminal.sql.
with found as materialized (
  select d.lane_id, d.state, count(*) as n, count(*) filter (where {is_retained}) as carried
    from {schema}.done_entries_{slot} d
   group by d.lane_id, d.state
), told as (
  select d.lane_id, d.state, d.delta as n from {schema}.queue_terminal_count_deltas_{slot} d
   union all
  select c.lane_id, c.state, c.count from {schema}.queue_terminal_live_counts c where c.ready_slot = {slot}
), {miscounted}
select h.*, 0::bigint as bodies_missing, 0::bigint as compact, 0::bigint as kept, 0::bigint as passed_over, m.*
  from (select coalesce(sum(f.carried), 0)::bigint as carried,
               coalesce(sum(f.n - f.carried) filter (where f.state = 'failed'), 0)::bigint as failed,
               coalesce(sum(f.n - f.carried) filter (where f.state <> 'failed'), 0)::bigint as other
          from found f) as h
 cross join miscounted m
