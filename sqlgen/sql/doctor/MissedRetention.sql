-- Looks for a leader or a live worker that cannot read the stored retention of completed jobs. Programs of v057 read only its row
-- in `retentions`, and earlier programs read nothing. A worker is live for {silent_us} microseconds after a heartbeat.
with stored as (
  select {completed_retention} as retention_us
), readable as (
  select s.retention_us, case when r.retention_us = s.retention_us then 57 else 58 end as since_version
    from stored s
    left join {schema}.retentions r on r.jobs = 'completed'
   where s.retention_us is not null
), leader as (
  select exists (select from {schema}.leadership l
                  where l.expires_at > clock_timestamp() and (l.version < 58 or l.version_holder is distinct from l.holder)) as is_older
)
select r.retention_us / 1000000 as retention_s, l.is_older as is_leader_older
  from readable r
 cross join leader l
 where (l.is_older and r.since_version = 58)
    or exists (select from {schema}.workers w
                where coalesce(w.schema_version, 0) < r.since_version
                  and w.beat_at > clock_timestamp() - interval '0.000001 s' * {silent_us})
