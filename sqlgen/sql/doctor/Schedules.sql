-- Finds schedules that are invalid, pending or due, or that no live worker can fire. A worker of an older release fires
-- schedules if it declares any, but cannot validate them.
with firing as materialized (
  select w.fires_schedules
    from {schema}.workers w
   where w.beat_at > clock_timestamp() - interval '0.000001 s' * {silent_us}
     and (w.fires_schedules or w.worker_id in (select s.worker_id from {schema}.schedules s))
),
judged as (
  select s.name, s.paused_by, case when s.next_at = {never} then s.error end as error, s.next_at = {never} as is_pending,
         case when s.next_at = {never} then s.declared_at else s.next_at end as due_at,
         exists (select from firing f where f.fires_schedules or s.next_at <> {never} and not s.skip_overlap) as has_worker
    from {schema}.schedules s
)
select j.name, left(j.error, 500) as error, j.is_pending, j.has_worker, (extract(epoch from j.due_at) * 1000000)::bigint as due_us
  from judged j
 where j.error is not null or j.paused_by is null and (not j.has_worker or j.due_at < clock_timestamp())
 order by j.error is null, j.due_at, j.name collate "C"
 limit 100
