-- Computes what a claim goes by: `bounds`, one row, from the parameters that ClaimReady.sql describes. `low`: no job
-- waits at or below it. `settled`: the producers of all positions up to it have finished. `stays`: see leaf/stays.sql.
{clock},
bounds as materialized (
  select pg_current_snapshot() as seen, {window_low} as low,
         coalesce(w.positions[width_bucket(pg_snapshot_xmin(pg_current_snapshot())::text::bigint, w.xids)], 0)
           as settled,
         {stays} as stays,
         clock.instant, case when span.us is not null then {clock_after} end as ends_at
    from (select $seen::text::pg_snapshot as seen, $frontier::bigint as frontier, $sample_positions::bigint[] as positions,
                 $sample_xids::bigint[] as xids) as w
   cross join clock
   cross join (select $deadline_us::bigint as us) as span
   where not exists (select from ready_first)
)
