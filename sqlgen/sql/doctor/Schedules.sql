-- Finds schedules that are invalid, pending, due or stopped, or that no live worker can fire. A worker declares its schedules
-- before it records that it fires them.
with firing as materialized (
  select w.worker_id
    from {schema}.workers w
   where w.beat_at > clock_timestamp() - interval '0.000001 s' * {silent_us}
     and (w.fires_schedules or w.worker_id in (select s.worker_id from {schema}.schedules s))
),
judged as (
  select s.name, s.paused_by, case when s.next_at = {never} then s.error end as error, s.next_at = {never} as is_pending,
         case when s.next_at = {never} then s.declared_at else s.next_at end as due_at,
         exists (select from firing) as has_worker,
         case when s.stopped_at >= s.undeclared_at and s.undeclared_at >= s.declared_at then s.undeclared_at end as undeclared_at
    from {schema}.schedules s
)
select j.name, left(j.error, 500) as error, j.is_pending, j.has_worker, (extract(epoch from j.due_at) * 1000000)::bigint as due_us,
       (extract(epoch from j.undeclared_at) * 1000000)::bigint as undeclared_us
  from judged j
 where j.error is not null or j.paused_by is null and (not j.has_worker or j.due_at < clock_timestamp() or j.undeclared_at is not null)
 order by j.error is null, j.due_at, j.name collate "C"
 limit 100
