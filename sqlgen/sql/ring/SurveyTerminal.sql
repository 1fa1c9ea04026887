-- Counts the slot's terminal rows by what prune would do with them, the first of two readings that must agree, and
-- compares the slot's counters with them. Gates ignore generation, and so do counts: every row of the children counts.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @return carried bigint
-- @return bodies_missing bigint: of those, narrow ones whose ready row is gone (H30).
-- @return failed bigint: past the floor.
-- @return other bigint, {miscounted}
-- @return compact bigint: successes that are not hidden.
-- @return kept bigint: completed jobs of queues that keep these.
-- @return passed_over bigint: ready rows beyond those that claims took and operators cancelled (H73). Each of them is counted once,
--   in its own slot's evidence; so where no row is unclaimed, any that is left over was covered by evidence without having been
--   taken.
with {keeping}, found as materialized (
  select d.lane_id, d.state, count(*) as n, count(*) filter (where {is_carried}) as carried,
         -- OFFSET keeps this one index probe per row: as a join it could become a scan of all ready rows.
         count(*) filter (where {is_carried} and d.args is null and not exists (
           select from {schema}.ready_entries_{slot} r
            where r.ready_generation = d.ready_generation and r.lane_id = d.lane_id and r.lane_seq = d.lane_seq
           offset 0)) as bodies_missing
    from {schema}.done_entries_{slot} d
   group by d.lane_id, d.state
), told as (
  select d.lane_id, d.state, d.delta as n from {schema}.queue_terminal_count_deltas_{slot} d
   union all
  select c.lane_id, c.state, c.count from {schema}.queue_terminal_live_counts c where c.ready_slot = {slot}
), {miscounted}
select h.*, m.*,
       (select coalesce(sum(b.completed_count), 0) from {schema}.receipt_completion_batches_{slot} b)
         - (select count(*) from {schema}.receipt_completion_tombstones_{slot}) as compact,
       case when exists (select from keeping)
            then ((select coalesce(sum(b.completed_count), 0)
                     from {schema}.receipt_completion_batches_{slot} b
                    where b.lane_id in (select k.lane_id from keeping k))
                  - (select count(*)
                       from {schema}.receipt_completion_tombstones_{slot} t
                      where t.lane_id in (select k.lane_id from keeping k))
                  + (select coalesce(sum(f.n), 0)
                       from found f
                      where f.state = 'completed' and f.lane_id in (select k.lane_id from keeping k)))::bigint
            else 0 end as kept,
       (select count(*) from {schema}.ready_entries_{slot})
         - (select coalesce(sum({accounted}), 0)
              from {schema}.ready_claim_attempt_batches_{slot} e)::bigint as passed_over
  from (select coalesce(sum(f.carried), 0)::bigint as carried,
               coalesce(sum(f.bodies_missing), 0)::bigint as bodies_missing,
               coalesce(sum(f.n - f.carried) filter (where f.state = 'failed'), 0)::bigint as failed,
               coalesce(sum(f.n) filter (where f.state <> 'failed'), 0)::bigint as other
          from found f) as h
 cross join miscounted m
