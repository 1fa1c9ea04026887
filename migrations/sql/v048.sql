-- v048: an index by which promotion finds each lane's due jobs. Additive: older programs ignore it.

-- An operator may have built the index concurrently before the upgrade. A build that failed leaves an invalid one.
do {quote}
begin
  if exists (select
               from pg_catalog.pg_index i
              where i.indexrelid = pg_catalog.to_regclass(pg_catalog.format('%I.deferred_jobs_by_lane', {schema_name}))
                and not i.indisvalid) then
    drop index {schema}.deferred_jobs_by_lane;
  end if;
  -- CREATE INDEX IF NOT EXISTS would lock the table even if the index exists.
  if pg_catalog.to_regclass(pg_catalog.format('%I.deferred_jobs_by_lane', {schema_name})) is null then
    -- Every lane satisfies the predicate. It hides the index from statements that don't repeat it, so their plans stay
    -- the same even if the table was analysed while empty.
    create index deferred_jobs_by_lane on {schema}.deferred_jobs (lane_id, run_at, job_id) where lane_id > 0;
  end if;
end
{quote};
