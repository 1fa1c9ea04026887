-- Stores a schedule as StoreSchedule.sql does, with its options.
--
-- $1 to $20: as there. $21 boolean: whether it skips overlapping runs. $22 bigint and $23 timestamptz: how many it has skipped,
-- and the last one or NULL. $24 text: why it is invalid, or NULL.
-- Columns: locked bool: whether it was stored.
with changed as (
  update {schema}.schedules s
     set revision = s.revision + 1, expression = $3::text, zone = $4::text, queue = $5::text, priority = $6::smallint,
         enqueue_shard = $7::smallint, kind = $8::text, args = $9::jsonb, max_attempts = $10::smallint, payload = $11::jsonb,
         catch_up = $12::smallint, next_at = $13::timestamptz, paused_by = $14::text, resumed_at = $15::timestamptz,
         last_at = $16::timestamptz, last_job_id = $17::bigint, declared_by = $18::text, declared_at = $19::timestamptz,
         worker_id = $20::bigint, skip_overlap = $21::boolean, awaited_job_id = case when $21::boolean then $17::bigint end,
         skipped = $22::bigint, last_skipped_at = $23::timestamptz, error = $24::text
   where s.name = $1::text and s.revision = $2::bigint
  returning s.name
),
made as (
  insert into {schema}.schedules
         (name, expression, zone, queue, priority, enqueue_shard, kind, args, max_attempts, payload, catch_up, next_at, paused_by,
          resumed_at, last_at, last_job_id, declared_by, declared_at, worker_id, skip_overlap, awaited_job_id, skipped,
          last_skipped_at, error)
  select $1::text, $3::text, $4::text, $5::text, $6::smallint, $7::smallint, $8::text, $9::jsonb, $10::smallint, $11::jsonb,
         $12::smallint, $13::timestamptz, $14::text, $15::timestamptz, $16::timestamptz, $17::bigint, $18::text,
         $19::timestamptz, $20::bigint, $21::boolean, case when $21::boolean then $17::bigint end, $22::bigint,
         $23::timestamptz, $24::text
   where $2::bigint = 0
      on conflict (name) do nothing
  returning name
)
select exists (select from changed) or exists (select from made) as locked
