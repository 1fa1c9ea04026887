-- The `stretches` that a poll searches: those of the lanes in its parameters, unless they are `paused`.
--
-- @param $lanes bigint[]
-- @param $seen text[]: each lane's last snapshot, NULL before the first claim.
-- @param $frontiers bigint[]: or NULL.
-- @param $firsts int[], $lasts int[]: the first and the last of each lane's samples in the other arrays.
-- @param $sample_positions bigint[], $sample_xids bigint[]
lanes as materialized (
  select w.lane_id, {window_low} as low
    from (select a.lane_id, a.seen::pg_snapshot as seen, a.frontier,
                 ($sample_positions::bigint[])[a.first:a.last] as positions, ($sample_xids::bigint[])[a.first:a.last] as xids
            from unnest((select $lanes::bigint[]), $seen::text[], $frontiers::bigint[], $firsts::int[], $lasts::int[])
                 as a (lane_id, seen, frontier, first, last)
           -- If the snapshot is the one in which everything was claimed, there is nothing new.
           where not exists (select from ready_first)
             and a.lane_id <> all ((select p.lanes from paused p)::bigint[])
             and (a.frontier is not null or a.seen is distinct from pg_current_snapshot()::text)
          offset 0) as w
),
spent as materialized (
  select null::int as ready_slot, l.lane_id, {spent_above} as positions
    from (select k.lane_id, {known_low} as low from lanes k offset 0) as l
),
{stretches}
