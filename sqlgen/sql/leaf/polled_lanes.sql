-- The `stretches` that a poll searches: those of the lanes in its parameters (PollLanes.sql), unless they are `paused`.
lanes as materialized (
  select w.lane_id, {window_low} as low
    from (select a.lane_id, a.seen::pg_snapshot as seen, a.frontier,
                 ($6::bigint[])[a.first:a.last] as positions, ($7::bigint[])[a.first:a.last] as xids
            from unnest((select $1::bigint[]), $2::text[], $3::bigint[], $4::int[], $5::int[])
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
