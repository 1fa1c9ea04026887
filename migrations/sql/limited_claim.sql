-- A whole claim of a limited queue without groups or ordering (docs/internals/limits.md). Part of functions.sql, whose rules apply.
--
-- It runs the statements of a stepwise claim in their order, each with a new snapshot, and must store exactly what
-- core/src/flow/plan.rs would. All the queue's jobs are in the group ''. A bucket's level counts billionths of a job.
--
-- The first 11 arguments are those of FindWaiting.sql, and the others are described in core/src/flow/request.rs.
-- A declined claim writes nothing and returns no rows. Otherwise the first row has the columns from `seen` on, and each further row is
-- a job, as in ClaimInPlace.sql.
create or replace function {schema}.claim_within_limit(
  queue text, window_seen text, frontier bigint, positions bigint[], xids bigint[], page bigint, max_bytes bigint, max_rows bigint,
  only_slot int, only_generation bigint, only_strays bigint, deadline_us bigint, worker bigint, closed bigint[], unused bigint[],
  unused_at timestamptz[], checks_all boolean)
returns table (
  claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
  run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text,
  seen text, "position" bigint, asked boolean, open_segment bigint, strays bigint, left_from bigint, attempted_at timestamptz,
  due_in bigint, is_slack boolean, is_at_rest boolean, is_far_below_limit boolean, has_chores boolean)
language plpgsql volatile
set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
as {quote}
#variable_conflict use_variable
declare
  one_job      constant numeric := 1000000000;
  -- Unset if a pipelined BEGIN was cancelled, which has released the locks.
  locked_lanes constant bigint := nullif(current_setting('awa.locked_lanes', true), '');
  flow         record;
  whole        record;
  waiting      record;
  taken        record;
  began        bigint;
  clock        bigint;
  checked      bigint := 0;
  first_open   bigint;
  released     bigint[] := '{}';
  level        bigint;
  refund       numeric;
  starts       bigint;
  receipts     bigint[] := '{}';
  jobs         bigint[] := '{}';
  must_store   boolean;
begin
  select * into flow from {schema}.cached_queue_flow(queue);
  if (locked_lanes > 0 and not flow.paused and not flow.is_removed and flow.group_by is null and flow.order_by is null
      and flow.epoch = flow.settings_epoch and flow.version = flow.settings_version
      and flow.rekey_after is null and flow.review_from is null and flow.heads = 0
      and flow.position >= greatest(frontier, positions[cardinality(positions)], 0)) is not true then
    return;
  end if;

  -- If the ring has rotated, a second search covers all slots.
  loop
    select max(w.seen) as seen, max(w.lanes) as lanes, max(w.epoch) as epoch, max(w.open_segment) as open_segment,
           max(w.strays) as strays, max(w.left_from) as left_from, count(w.job_id) as jobs,
           count(w.lane_id) > count(w.job_id) as has_unreadable,
           array_agg(w.ready_slot) as slots, array_agg(w.lane_id) as lane_ids, array_agg(w.lane_seq) as lane_seqs
      into waiting
      from {schema}.cached_waiting(queue, window_seen, frontier, positions, xids, page, max_bytes, max_rows,
                                   only_slot, only_generation, only_strays, only_slot) as w;
    exit when only_slot is null or (waiting.open_segment = only_generation * 1024 + only_slot and waiting.strays = only_strays);
    only_slot := null;
  end loop;

  began := flow.clock + greatest(extract(epoch from flow.now - flow.read_at) * 1000000, 0);
  checks_all := checks_all or began - flow.checked_at >= {CHECK_EVERY_US};
  if flow.attempts > 0 and (checks_all or closed <> '{}') then
    select count(*), min(a.receipt_id) filter (where a.is_open), coalesce(array_agg(a.receipt_id) filter (where not a.is_open), '{}')
      into checked, first_open, released
      from {schema}.cached_attempts(queue, case when checks_all then '{}' else closed end,
                                    case when checks_all then flow.attempts_from end) as a;
  end if;

  -- The reads may have waited for a table, and jobs are charged to the rate when they start.
  attempted_at := clock_timestamp();
  clock := began + greatest(extract(epoch from attempted_at - flow.now) * 1000000, 0);
  select coalesce(g.running, 0) as running, coalesce(g.level, 0) as level, coalesce(g.level_at, 0) as level_at, g.turn,
         coalesce(g.servings, 0) as servings, coalesce(g.lines, array[0, 0, 0, 0, 0, 0, 0, 0]::bigint[]) as lines,
         (select e.expires from {schema}.flow_groups e
           where e.queue = queue and e.expires between flow.expires_from and clock order by e.expires limit 1) as expired_at
    into whole
    from (select) as one
    left join (select g.* from {schema}.flow_groups g
                where g.queue = queue and g.group_name = '' order by g.revision desc limit 1) as g on true;
  -- The stepwise claim also reports counts that disagree.
  if waiting.lanes <> locked_lanes or waiting.epoch is distinct from flow.epoch or waiting.has_unreadable
     or whole.expired_at is not null or whole.lines[1] + whole.lines[3] + whole.lines[5] + whole.lines[7] > 0
     or whole.running <> flow.attempts or checked > flow.attempts or (checks_all and checked < flow.attempts) then
    return;
  end if;

  -- A clock that was set back must be stored, or the queue's would stand still.
  must_store := attempted_at < flow.read_at;
  flow.attempts := flow.attempts - cardinality(released);
  if checks_all then
    must_store := must_store or flow.sweep_group <> '' or flow.sweep_order <> '';
    flow.sweep_group := '';
    flow.sweep_order := '';
    flow.attempts_from := coalesce(first_open, 9223372036854775807);
    flow.expires_from := began;
    flow.checked_at := clock + 4 * least(clock - began, {CHECK_EVERY_US});
  end if;

  -- least() ignores a limit that is NULL.
  starts := greatest(least(max_rows, waiting.jobs, flow.running - flow.attempts), 0);
  if flow.rate is not null then
    -- As in core/src/flow/bucket.rs.
    level := greatest(least(flow.level, flow.burst * one_job)
                      - div(greatest(clock - flow.level_at, 0) * one_job * flow.rate, flow.period_us), 0);
    if unused <> '{}' then
      select greatest(max(u.nth * one_job - div(u.age * one_job * flow.rate, flow.period_us)), 0)
        into refund
        from (select row_number() over (order by u.claimed_at desc) as nth,
                     greatest(extract(epoch from attempted_at - u.claimed_at) * 1000000, 0) as age
                from unnest(unused, unused_at) as u (receipt_id, claimed_at)
               where u.receipt_id = any (released)) as u;
      level := greatest(level - refund, 0);
    end if;
    starts := least(starts, div(flow.burst * one_job - level, one_job));
    if starts > 0 or refund > 0 then
      flow.level := level + starts * one_job;
      flow.level_at := clock;
    end if;
  end if;
  flow.attempts := flow.attempts + starts;

  if starts = 0 then
    left_from := least(waiting.left_from, waiting.lane_seqs[1]);
  else
    -- The group takes a turn from the counter after the first arrival, and another when it has been served.
    whole.servings := whole.servings + 1;
    whole.turn := flow.counter + waiting.jobs + 2;
    with arrivals as (
      select a.*, flow.counter + a.nth + (a.nth > 1)::int as number,
             (select l.priority from {schema}.queue_lanes l where l.lane_id = a.lane_id) as priority
        from unnest(waiting.slots, waiting.lane_ids, waiting.lane_seqs) with ordinality as a (slot, lane_id, lane_seq, nth)
       where a.lane_seq is not null
    ),
    allotted as (
      select a.*, row_number() over (order by a.line, a.nth) <= starts as is_taken
        from (select a.*, case when whole.servings % {AGING_EVERY} = 0 then min(a.nth) over (partition by a.priority) else a.priority end as line
                from arrivals a) as a
    )
    select array_agg(a.slot) as slots, array_agg(a.lane_id) as lane_ids, array_agg(a.lane_seq) as lane_seqs,
           case when min(a.slot) = max(a.slot) then min(a.slot) end as only_slot,
           (select min(o.lane_seq) from allotted o where not o.is_taken) as left_from,
           -- A line's cursor follows its last job that starts, or else precedes its first arrival.
           array(select (select coalesce(max(o.number) filter (where o.is_taken), min(o.number) - 1, n.value)
                           from allotted o where o.priority * 2 = n.nth)
                   from unnest(whole.lines) with ordinality as n (value, nth)) as lines
      into taken
      from (select a.* from allotted a where a.is_taken order by a.nth) as a;
    left_from := least(waiting.left_from, taken.left_from);
    whole.lines := taken.lines;
    flow.counter := whole.turn;
  end if;

  if left_from is not null and (flow.attempts < flow.running) is not false then
    -- When the bucket has room for one job.
    due_in := greatest(flow.level_at - clock
                       + div(greatest(least(flow.level - (flow.burst - 1) * one_job, one_job), 0) * flow.period_us + flow.rate * one_job - 1,
                             flow.rate * one_job), 0);
  end if;
  seen := waiting.seen;
  "position" := flow.position;
  asked := flow.asked;
  open_segment := waiting.open_segment;
  strays := waiting.strays;
  has_chores := (due_in = 0 and starts < max_rows) is true;
  is_slack := (2 * flow.attempts <= flow.running) is not false;
  is_at_rest := due_in is null and flow.attempts = 0;
  is_far_below_limit := due_in is null and (4 * flow.attempts <= flow.running) is not false;
  return next;

  if starts > 0 then
    seen := null;
    for claim_slot, batch_id, place, job_id, run_lease, attempt, max_attempts, run_at, created_at, traits, kind, args, payload in
      select * from {schema}.cached_claim_in_place(
        taken.slots, taken.lane_ids, taken.lane_seqs,
        coalesce(positions[width_bucket(pg_snapshot_xmin(waiting.seen::pg_snapshot)::text::bigint, xids)], 0),
        attempted_at, attempted_at + deadline_us * interval '1 microsecond', worker, taken.only_slot)
    loop
      receipts := receipts || (batch_id + place - 1);
      jobs := jobs || job_id;
      flow.attempts_from := least(flow.attempts_from, batch_id);
      return next;
    end loop;
    if cardinality(jobs) <> starts then
      raise exception 'storage invariant violated: claimed % of % jobs under their lanes'' locks', cardinality(jobs), starts;
    end if;
  end if;

  if starts > 0 or released <> '{}' or must_store then
    perform from {schema}.cached_store_flow(
      queue, flow.revision + 1, flow.epoch, flow.version, clock, attempted_at, flow.checked_at, flow.attempts, flow.level, flow.level_at,
      flow.counter, clock, flow.attempts_from, null, null, flow.sweep_group, flow.sweep_order,
      -- The group, which is left alone without a name and a count.
      '{}', case when starts > 0 or released <> '{}' then array[''] end, case when starts > 0 or released <> '{}' then array[flow.attempts] end,
      array[whole.level], array[whole.level_at], array[null::bigint], array[whole.turn], array[whole.servings], whole.lines,
      -- No ordering keys.
      '{}', '{}', '{}', '{}', '{}', '{}', '{}',
      released, receipts, jobs, array_fill(''::text, array[starts::int]), '{}',
      flow.expires_from, array[case when flow.attempts = 0 then clock + {IDLE_KEPT_US} end], 0);
  end if;
end
{quote};
