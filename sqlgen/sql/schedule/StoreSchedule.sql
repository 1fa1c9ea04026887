-- Stores a schedule if it is as it was read. If another transaction is changing it, the statement waits for its end, and looks again.
--
-- $1 text: its name. $2 bigint: the revision that was read; 0: there was none. $3 text: the expression. $4 text: the zone. The job:
-- $5 text: its queue; $6 smallint: its priority; $7 smallint: its shard; $8 text: its kind; $9 jsonb: its args; $10 smallint: attempts
-- given; $11 jsonb: its payload or NULL. $12 smallint: how many missed times get a job. $13 timestamptz: the next due time. $14 text: who
-- paused it, or NULL. $15 timestamptz: when it was resumed, or NULL. $16 timestamptz and $17 bigint: the last due time with a job,
-- and the job, or NULL. $18 text, $19 timestamptz and $20 bigint: which process declared it, when, and its worker.
-- Columns: locked bool: whether it was stored.
with changed as (
  update {schema}.schedules s
     set revision = s.revision + 1, expression = $3::text, zone = $4::text, queue = $5::text, priority = $6::smallint,
         enqueue_shard = $7::smallint, kind = $8::text, args = $9::jsonb, max_attempts = $10::smallint, payload = $11::jsonb,
         catch_up = $12::smallint, next_at = $13::timestamptz, paused_by = $14::text, resumed_at = $15::timestamptz,
         last_at = $16::timestamptz, last_job_id = $17::bigint, declared_by = $18::text, declared_at = $19::timestamptz,
         worker_id = $20::bigint
   where s.name = $1::text and s.revision = $2::bigint
  returning s.name
),
made as (
  insert into {schema}.schedules
         (name, expression, zone, queue, priority, enqueue_shard, kind, args, max_attempts, payload, catch_up, next_at, paused_by,
          resumed_at, last_at, last_job_id, declared_by, declared_at, worker_id)
  select $1::text, $3::text, $4::text, $5::text, $6::smallint, $7::smallint, $8::text, $9::jsonb, $10::smallint, $11::jsonb,
         $12::smallint, $13::timestamptz, $14::text, $15::timestamptz, $16::timestamptz, $17::bigint, $18::text,
         $19::timestamptz, $20::bigint
   where $2::bigint = 0
      on conflict (name) do nothing
  returning name
)
select exists (select from changed) or exists (select from made) as locked
