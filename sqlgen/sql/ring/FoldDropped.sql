-- As FoldRollup, for a slot of either ring that has needed failures. A slot of dead letters is pruned only when
-- all its jobs have expired, and has no compact successes.
--
-- The needed failures are subtracted, because excluding them by `<> all` takes quadratic time before PostgreSQL 15.
--
-- @param $cutoff timestamptz: NULL when the floor is off.
-- @param $needed bigint[]: the jobs that CarryNeeded has copied.
-- @return other bigint, failed bigint
with folded as materialized (
  select lane_id, sum(other)::bigint as other, sum(failed)::bigint as failed
    from ({dropped}
           union all
          select d.lane_id, 0, -count(*)
            from {schema}.done_entries_{slot} d
           where d.job_id = any ($needed) and d.state = 'failed' and not {is_carried}
           group by d.lane_id) as counted
   group by lane_id
), {add_folded}
