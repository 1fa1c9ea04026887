-- Closes attempts on the general path, under their fences. Completed, failed and cancelled ones get a narrow
-- row of history with its delta (R026-02, R026-22). Retried ones are deferred with their body; so
-- are snoozed ones, whose attempt is not counted and has no error. Each gets its own closure.
-- Attempts that are not proved to be open are left alone.
--
-- A `detail` from LeaveDetails.sql is stored beside its error. The reason for a snooze is only for operators, so there the detail
-- replaces it.
--
-- A job whose attempt is to be cancelled is neither retried nor put off: it is cancelled.
--
-- A job that fails, and whose queue keeps dead letters, gets a wide row in a slot of theirs. Its ready row can go then, and no
-- prune has to carry it.
--
-- A failure also halts its job's ordering key, if its queue asks for that.
--
-- A job whose ready row is gone can't be tried again: it has failed. Its row of history has the kind
-- '', which no job can have, and terminal_jobs says that the body is missing (H21, H30).
--
-- @param {named_batches}: each attempt once. The other arrays are in the order of $places.
-- @param $endings text[]: `completed`, `failed`, `cancelled`, `retry` or `snooze`.
-- @param $errors text[]: or NULL.
-- @param $delays_us bigint[]: microseconds until the next attempt, or NULL.
-- @param $errors_kept bigint: of one job.
-- @param $snoozes bigint[]: how often in a row it was put off, or NULL.
-- @return first bigint[], last bigint[]: runs of receipts that were closed, here of one each, in no promised order; NULL for none.
with {clock},
{named_claims},
{held},
{progressed},
{requested},
{left_progress},
left_details as materialized (select nullif(current_setting('awa.details', true), '')::jsonb as details),
proved as materialized (
  select b.claim_slot, b.carried_to, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at,
         b.lane_seqs[j.place] as lane_seq, j.job_id, j.run_lease, j.entry,
         coalesce(b.attempts[j.place], b.attempts[1]) as attempt, b.batch_id + j.place - 1 as receipt_id
{proved}
     and {is_fenced}
),
closing as materialized (
  select p.*, e.delay_us, r.kind, r.args, r.max_attempts, r.run_at, r.created_at, r.unique_key, r.unique_states,
         case when h.ending in ('retry', 'snooze') and r.kind is null then 'failed' else h.ending end as ending,
         case when e.ending = 'completed' and {left_logs} is null then null
              else {payload_object}
                   || coalesce({left_logs}, '{}')
                   || case when e.ending = 'completed' then '{}'
                      when h.ending = 'snooze' and r.kind is not null then jsonb_build_object(
                        'snoozed', jsonb_build_object('lease', p.run_lease, 'times', e.times,
                                                      'why', coalesce(told.details ->> 'detail', e.error)))
                      else {errors_with} end
                   || case when e.ending = 'completed' or (select progress from left_progress) -> (p.job_id || ':' || p.run_lease) is null then '{}'
                           else jsonb_build_object('progress', (select progress from left_progress) -> (p.job_id || ':' || p.run_lease)) end
              end as payload
    from proved p
    join unnest($endings::text[], $errors::text[], $delays_us::bigint[], $snoozes::bigint[]) with ordinality
         as e (ending, error, delay_us, times, entry) on e.entry = p.entry
    -- Not by a join, which would change the order in which rows are written.
   cross join lateral (
     select case when e.ending in ('retry', 'snooze')
                      and (p.job_id, p.run_lease) in (select q.job_id, q.run_lease from requested q)
                 then 'cancelled' else e.ending end as ending) as h
   cross join lateral (
     select coalesce(e.error, case when h.ending = 'cancelled' then 'cancelled' end) as error,
            (select details from left_details) -> (p.job_id || ':' || p.run_lease) as details) as told
   cross join clock
    left join lateral (
      select r.*
        from {schema}.ready_entries r
       where r.ready_slot = p.ready_slot and r.ready_generation = p.ready_generation
         and r.lane_id = p.lane_id and r.lane_seq = p.lane_seq
      offset 0) as r on true
),
lanes as materialized (
  select distinct c.lane_id from closing c where c.ending = 'failed' and c.kind is not null
),
{dead_letters},
ended as (
  insert into {schema}.done_entries as d
         (ready_slot, ready_generation, lane_id, lane_seq, job_id, run_lease, attempt, attempted_at,
          finalized_at, state, kind, payload, max_attempts, run_at, created_at, args, unique_key, unique_states)
  select coalesce(k.slot, c.ready_slot), coalesce(k.generation, c.ready_generation), c.lane_id, c.lane_seq, c.job_id,
         c.run_lease, c.attempt, c.claimed_at, clock.instant, c.ending, coalesce(c.kind, ''), c.payload,
         case when k.slot is not null then c.max_attempts end, case when k.slot is not null then c.run_at end,
         case when k.slot is not null then c.created_at end, case when k.slot is not null then c.args end,
         case when k.slot is not null then c.unique_key end, case when k.slot is not null then c.unique_states end
    from closing c
   cross join clock
    left join lateral (select k.slot, k.generation
                         from dead_letters k
                        where k.lane_id = c.lane_id and c.ending = 'failed' and c.kind is not null
                       offset 0) as k on true
   where c.ending not in ('retry', 'snooze')
  returning d.ready_slot, d.ready_generation, d.lane_id, d.job_id, d.state
),
deltas as (
  insert into {schema}.queue_terminal_count_deltas
         (ready_slot, ready_generation, lane_id, counter_bucket, state, delta)
  select d.ready_slot, d.ready_generation, d.lane_id, {counter_bucket}, d.state, count(*)
    from ended d
   group by d.ready_slot, d.ready_generation, d.lane_id, {counter_bucket}, d.state
),
deferred as (
  insert into {schema}.deferred_jobs
         (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind,
          args, payload, unique_key, unique_states)
  select c.job_id, c.lane_id, {clock_after}, c.created_at, c.claimed_at, c.run_lease,
         c.attempt - (c.ending = 'snooze')::int, c.max_attempts,
         case c.ending when 'retry' then 'retryable' else 'scheduled' end, c.kind, c.args, c.payload, c.unique_key, c.unique_states
    from closing c
   cross join clock
   cross join lateral (select coalesce(c.delay_us, 0) as us) as span
   where c.ending in ('retry', 'snooze')
),
{single_closures},
{released},
settled as (
  delete from {schema}.cancel_requests r
   using requested q, closing c
   where (select exists (select from requested))
     and q.job_id = c.job_id and q.run_lease = c.run_lease and r.job_id = q.job_id and r.run_lease = q.run_lease
),
{forgotten}
select array_agg(receipt_id) as first, array_agg(receipt_id) as last from closing
 where (select {schema}.halt_keys(array_agg(c.lane_id), array_agg(c.receipt_id))
          from closing c where c.ending = 'failed' having count(*) > 0) is not false
