-- Unique keys that are held for a period (docs/internals/storage.md). Part of functions.sql, whose rules apply.
--
-- Each period of a key has its own row in job_keys: the first 16 bytes of the key, the period's length and its end, in microseconds.

-- Whether a key row belongs to a period. Only a producer that chose the period in time asks for such a row after its end, so it is still held.
create or replace function {schema}.is_period_row(key bytea, free_at timestamptz) returns boolean
language plpgsql immutable
set search_path = pg_catalog, pg_temp
as {quote}
begin
  if not isfinite(free_at) then
    return false;
  end if;
  return substring(key from 25) = int8send((extract(epoch from free_at) * 1000000)::bigint);
end
{quote};

-- The rows that jobs must take instead of their keys, and those that they must also take if the first is free. `periods` is NULL for
-- keys of other modes. A dependent job has no time of its own, so it belongs to the current period.
--
-- A job of the current period takes the key itself too, which keeps out jobs of other modes and periods of another length. If that
-- period is already held, the job takes only the period's row, so that a duplicate locks nothing. A later job takes only the key
-- itself if that is held beyond its run time, for example forever.
create or replace function {schema}.period_rows(keys bytea[], periods bigint[], run_at timestamptz[], out taken bytea[], out also bytea[])
language plpgsql volatile security definer
set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
as {quote}
declare
  now_us constant bigint := extract(epoch from clock_timestamp()) * 1000000;
begin
  with dated as materialized (
    select j.key, j.place, j.run_at, d.number = now_us / j.period as is_current,
           substring(j.key for 16) || int8send(j.period) || int8send((d.number + 1) * j.period) as own
      from unnest(keys, periods, period_rows.run_at) with ordinality as j (key, period, run_at, place)
     cross join lateral (
       select greatest(case when j.run_at > 'epoch' and j.run_at < '{RUN_AT_MAX}' then (extract(epoch from j.run_at) * 1000000)::bigint end,
                       now_us) / j.period as number) as d
  ),
  judged as (
    select d.*, d.is_current and d.own not in (
             select h.key from {schema}.key_holders(array(select distinct c.own from dated c where c.is_current)) as h) as takes_both,
           not d.is_current and (select k.free_at > d.run_at from {schema}.job_keys k where k.key = d.key) as is_outlasted
      from dated d
  )
  select array_agg(case when j.own is null or j.takes_both or j.is_outlasted then j.key else j.own end order by j.place),
         array_agg(case when j.takes_both then j.own end order by j.place)
    into taken, also
    from judged j;
end
{quote};
