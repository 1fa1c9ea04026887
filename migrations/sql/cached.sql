-- Generated from sqlgen/sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
--
-- Each function executes one statement with the caller's privileges, so that the server caches its plan for clients that
-- cannot prepare statements. They are volatile: a statement must take its snapshot after its locks (docs/VISIBILITY.md).
-- Their planner settings keep a caller's own settings out of the cached plans.
do {quote}
declare
  schema constant text := pg_catalog.quote_ident({schema_name});
  -- Arguments 2 to 6 of each format string. The first is the slot, and the last the suffix of its tables.
  names  constant text[] := array[schema, schema || '.position_seq', schema || '.open_segment_seq', schema || '.strays_seq',
                                  schema || '.lease_claim_receipt_id_seq'];
  body   text;
begin
  -- EnqueueReadyOne.sql
  body := pg_catalog.format($sql$declare
  job bigint;
begin
insert into %2$s.ready_entries
       (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload)
select s.current_slot, s.generation, $1, $2, $3, $4, $5
  from (select) as one
  left join %2$s.queue_ring_state s
    on s.ctid operator(pg_catalog.>=) '(0,0)' and exists (select from %2$s.queue_lanes l where l.lane_id operator(pg_catalog.=) $1)
returning job_id into job;
return job;
end;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.enqueue_one(bigint, text, jsonb, smallint, jsonb)
    returns bigint
    language plpgsql volatile 
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- PollLanes.sql
  body := pg_catalog.format($sql$return query
with ready_first as materialized (
  select from %2$s.ready_entries%7$s r
   where r.ready_slot = case when now() is null then 0 else -1 end and now() is null and r.ctid >= '(0,0)'
   limit 1
),
paused as materialized (
  select array(select l.lane_id
                 from (select p.queue from %2$s.pauses p where p.until > statement_timestamp() and p.ctid >= '(0,0)'
  union all
 select q.queue::text collate "default" from %2$s.queue_limits q where q.ctid >= '(0,0)'
 offset 0) as p
                cross join lateral (
                  select l.lane_id
                    from %2$s.queue_lanes l
                   where (p.queue = '' or l.queue = p.queue) and l.lane_id = any ((select $1::bigint[])::bigint[])
                  offset 0) as l
                group by l.lane_id
                order by l.lane_id) as lanes
),
lanes as materialized (
  select w.lane_id, case when w.seen is null then 0
     else least(w.frontier, coalesce(w.positions[width_bucket(
            least(pg_snapshot_xmax(w.seen)::text::bigint,
                  (select min(o.id::text::bigint) from pg_snapshot_xip(w.seen) as o (id)
                    where pg_visible_in_snapshot(o.id, pg_current_snapshot()))), w.xids)], 0)) end as low
    from (select a.lane_id, a.seen::pg_snapshot as seen, a.frontier,
                 ($6::bigint[])[a.first:a.last] as positions, ($7::bigint[])[a.first:a.last] as xids
            from unnest((select $1::bigint[]), $2::text[], $3::bigint[], $4::int[], $5::int[])
                 as a (lane_id, seen, frontier, first, last)
           where not exists (select from ready_first)
             and a.lane_id <> all ((select p.lanes from paused p)::bigint[])
             and (a.frontier is not null or a.seen is distinct from pg_current_snapshot()::text)
          offset 0) as w
),
spent as materialized (
  select null::int as ready_slot, l.lane_id, (with near as materialized (
   select e.last_seq, e.spent_to, e.ranges
     from %2$s.ready_claim_attempt_batches%7$s e
    where e.lane_id = l.lane_id and e.last_seq > l.low
 ), spent_floor as materialized (
   select greatest(l.low, (select max(n.spent_to) from near n)) as position
 )
 select coalesce(range_agg(e.range), '{}') + int8multirange(int8range(1, (select position from spent_floor) + 1))
   from (select unnest(n.ranges) as range
           from near n
          where n.last_seq > (select position from spent_floor)) as e) as positions
    from (select k.lane_id, case when k.low > 0 then k.low
     else (select coalesce(max(e.spent_to), 0)
             from (select e.spent_to
                     from %2$s.ready_claim_attempt_batches%7$s e
                    where e.lane_id = k.lane_id
                    order by e.last_seq desc
                    limit 8) as e) end as low from lanes k offset 0) as l
),
stretches as (
  select s.ready_slot, s.lane_id, lower(g) as lo, upper(g) as hi
    from spent s
   cross join lateral unnest(int8multirange(int8range(1, 9223372036854775807))
                             - (select coalesce(range_agg(r), '{}')
                                  from unnest(s.positions) as r
                                 where upper(r) - lower(r) > 32)) as g
)
select pg_current_snapshot()::text as seen,
       array(select distinct s.lane_id
               from stretches s
               join spent p on p.lane_id = s.lane_id
              cross join lateral (
                select from %2$s.ready_entries r
                 where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
                   and not p.positions @> r.lane_seq
                 order by r.lane_seq
                 limit 1) as found
              order by s.lane_id) as holding,
       (select p.lanes from paused p) as paused;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_poll(bigint[], text[], bigint[], int[], int[], bigint[], bigint[])
    returns table (seen text, holding bigint[], paused bigint[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadPosition.sql
  body := pg_catalog.format($sql$return query
select coalesce(pg_sequence_last_value(%3$L::pg_catalog.regclass),
                case when has_sequence_privilege(%3$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%3$L::pg_catalog.regclass) end) as position,
       (o.last %% 1024)::int as slot, o.last / 1024 as generation,
       coalesce(pg_sequence_last_value(%5$L::pg_catalog.regclass),
                case when has_sequence_privilege(%5$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%5$L::pg_catalog.regclass) end) as strays,
       set_config('work_mem', '16MB', true) as work_mem,
       case when exists (select from (select p.queue from %2$s.pauses p where p.until > statement_timestamp() and p.ctid >= '(0,0)'
  union all
 select q.queue::text collate "default" from %2$s.queue_limits q where q.ctid >= '(0,0)'
 offset 0) as p
                          where p.queue = '' or p.queue = (select l.queue from %2$s.queue_lanes l where l.lane_id = $1))
              or (select bool_or(h.database = current_database() and h.xid = h.xmin and h.table_oid = h.tableoid) or bool_and(h.database is null)
   from %2$s.schema_home h) is not true
            then set_config('awa.lane', '', true) end is not null as paused,
       exists (select from %2$s.requests where ctid >= '(0,0)') as asked
  from (select coalesce(pg_sequence_last_value(%4$L::pg_catalog.regclass),
                case when has_sequence_privilege(%4$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%4$L::pg_catalog.regclass) end) as last) as o;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_position(bigint)
    returns table ("position" bigint, slot int, generation bigint, strays bigint, work_mem text, paused boolean, asked boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ClaimReady.sql
  select 'case coalesce($13, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with ready_first as materialized (
  select from %2$s.ready_entries%7$s r
   where r.ready_slot = case when now() is null then 0 else -1 end and now() is null and r.ctid >= '(0,0)'
   limit 1
),
clock as materialized (
  select r.instant, 9222424646399999999 - (extract(epoch from r.instant) * 1000000)::bigint as room_us
    from (select clock_timestamp() as instant) as r
),
bounds as materialized (
  select pg_current_snapshot() as seen, case when w.seen is null then 0
     else least(w.frontier, coalesce(w.positions[width_bucket(
            least(pg_snapshot_xmax(w.seen)::text::bigint,
                  (select min(o.id::text::bigint) from pg_snapshot_xip(w.seen) as o (id)
                    where pg_visible_in_snapshot(o.id, pg_current_snapshot()))), w.xids)], 0)) end as low,
         coalesce(w.positions[width_bucket(pg_snapshot_xmin(pg_current_snapshot())::text::bigint, w.xids)], 0)
           as settled,
         (coalesce(current_setting('awa.lane', true), '') = $1::bigint::text
 and ($9::int is null
  or (coalesce(pg_sequence_last_value(%4$L::pg_catalog.regclass), 0) = $10::bigint * 1024 + $9
      and coalesce(pg_sequence_last_value(%5$L::pg_catalog.regclass), 0) = $11::bigint))) as stays,
         clock.instant, case when span.us is not null then (clock.instant + interval '1.048576 s' * (least(span.us, clock.room_us) >> 20)
               + interval '0.000001 s' * (least(span.us, clock.room_us) & 1048575)) end as ends_at
    from (select $2::text::pg_snapshot as seen, $3::bigint as frontier, $4::bigint[] as positions,
                 $5::bigint[] as xids) as w
   cross join clock
   cross join (select $8::bigint as us) as span
   where not exists (select from ready_first)
),
spent as materialized (
  select null::int as ready_slot, null::bigint as lane_id, (with near as materialized (
   select e.last_seq, e.spent_to, e.ranges
     from %2$s.ready_claim_attempt_batches%7$s e
    where e.lane_id = l.lane_id and e.last_seq > l.low
 ), spent_floor as materialized (
   select greatest(l.low, (select max(n.spent_to) from near n)) as position
 )
 select coalesce(range_agg(e.range), '{}') + int8multirange(int8range(1, (select position from spent_floor) + 1))
   from (select unnest(n.ranges) as range
           from near n
          where n.last_seq > (select position from spent_floor)) as e) as positions
    from (select k.lane_id, case when k.low > 0 then k.low
     else (select coalesce(max(e.spent_to), 0)
             from (select e.spent_to
                     from %2$s.ready_claim_attempt_batches%7$s e
                    where e.lane_id = k.lane_id
                    order by e.last_seq desc
                    limit 8) as e) end as low
            from (select $1::bigint as lane_id, b.low from bounds b where b.stays) as k
          offset 0) as l
),
stretches as (
  select s.ready_slot, s.lane_id, lower(g) as lo, upper(g) as hi
    from spent s
   cross join lateral unnest(int8multirange(int8range(1, 9223372036854775807))
                             - (select coalesce(range_agg(r), '{}')
                                  from unnest(s.positions) as r
                                 where upper(r) - lower(r) > 32)) as g
),
found as materialized (
  select f.ready_slot, f.ready_generation, f.lane_seq, f.job_id, f.run_lease, f.attempt, f.max_attempts, f.run_at,
         f.created_at, f.kind, f.args::text as args, f.payload::text as payload
    from (select f.*
            from stretches s
           cross join lateral (
             select r.*
               from %2$s.ready_entries%7$s r
              where r.lane_id = $1 and r.lane_seq >= s.lo and r.lane_seq < s.hi
                and not (select positions from spent) @> r.lane_seq
              order by r.lane_seq
              limit (select $6::bigint)) as f
           order by f.lane_seq
           limit (select $6::bigint)) as f
),
cut as materialized (
  select w.place - 1 as n
    from (select row_number() over (rows unbounded preceding) as place,
                 sum(f.bytes) over (rows unbounded preceding) as bytes
            from (select octet_length(f.args) + coalesce(octet_length(f.payload), 0) as bytes
                    from found f
                  offset 0) as f) as w
   where w.bytes > $7 and w.place > 1
   limit 1
),
taken as materialized (
  select ready_slot, ready_generation, lane_seq, job_id, run_lease, attempt
    from found
   limit (select n from cut)
),
total as materialized (
  select max(lane_seq) as last_seq, count(*) = $6::bigint or exists (select from cut) as bounded
    from taken
),
parts as materialized (
  select p.*, b.low, b.settled, b.instant, b.ends_at,
         greatest(case when t.bounded then least(t.last_seq, b.settled) else b.settled end,
                  case when b.low = 0 and $9::int is null
                       then (select lower(int8multirange(int8range(1, null)) - positions) - 1 from spent) end) as spent_to,
         (select current_slot from %2$s.claim_ring_state) as claim_slot, (nextval(%6$L::pg_catalog.regclass) + 4095) / 4096 * 4096 as batch_id
    from (
      select ready_slot, ready_generation, count(*)::int as n, min(lane_seq) as first_seq, max(lane_seq) as last_seq, array_agg(lane_seq) as lane_seqs,
             case when bool_and(job_id = lane_seq) then null else array_agg(job_id) end as job_ids,
             case when min(run_lease) = max(run_lease) then array[min(run_lease) + 1]
                  else array_agg(run_lease + 1) end as run_leases,
             case when min(attempt) = max(attempt) then array[(min(attempt) + 1)::smallint]
                  else array_agg((attempt + 1)::smallint) end as attempts
        from (select * from taken order by ready_slot, ready_generation, lane_seq) as f
       group by ready_slot, ready_generation
       order by ready_slot, ready_generation) as p
   cross join bounds b
   cross join total t
),
evidence as (
  insert into %2$s.ready_claim_attempt_batches%7$s
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, $1, f.first_seq, p.last_seq, p.n, p.batch_id, p.instant, p.spent_to,
         case when p.last_seq <= p.settled or p.last_seq - p.first_seq + 1 = p.n
              then int8multirange(int8range(f.first_seq, p.last_seq, '[]'))
              else (select range_agg(int8range(case when s.lane_seq <= p.settled then f.first_seq else s.lane_seq end,
                                               s.lane_seq, '[]'))
                      from unnest(p.lane_seqs) as s (lane_seq)) end
    from parts p
   cross join lateral (select case when p.first_seq <= p.settled then p.low + 1 else p.first_seq end) as f (first_seq)
   where p.n > 0
),
receipts as (
  insert into %2$s.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n,
          lane_seqs, job_ids, run_leases, attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, $1, p.instant, p.ends_at, p.n,
         p.lane_seqs, p.job_ids, p.run_leases, p.attempts, $12::bigint
    from parts p
   where p.n > 0
)
select b.seen::text as seen, b.instant as attempted_at, b.ends_at as deadline_at,
       (select bounded from total) as bounded, not b.stays as moved,
       (select min(claim_slot) from parts) as claim_slot,
       array(select batch_id from parts order by batch_id) as batch_ids,
       null::int as part, null::bigint as lane_seq, null::bigint as job_id, null::bigint as run_lease,
       null::smallint as attempt, null::smallint as max_attempts, null::timestamptz as run_at,
       null::timestamptz as created_at, null::int as traits, null::text as kind, null::text as args,
       null::text as payload
  from bounds b
 union all
(select null, null, null, null, null, null, null,
       case when (select count(*) from parts) > 1
            then nullif((select count(*) from parts p
                          where (p.ready_slot, p.ready_generation) < (f.ready_slot, f.ready_generation)), 0)::int end,
       f.lane_seq, nullif(f.job_id, f.lane_seq), nullif(f.run_lease + 1, 1), nullif(f.attempt + 1, 1)::smallint,
       f.max_attempts, f.run_at, nullif(f.created_at, f.run_at), null::int, f.kind, f.args, f.payload
  from found f
 limit (select n from cut));
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(-1, 15) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_claim(bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, int)
    returns table (seen text, attempted_at timestamptz, deadline_at timestamptz, bounded boolean, moved boolean, claim_slot int,
      batch_ids bigint[], part int, lane_seq bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
      run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ClaimReadyOpen.sql
  select 'case coalesce($13, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with ready_first as materialized (
  select from %2$s.ready_entries%7$s r
   where r.ready_slot = case when now() is null then 0 else -1 end and now() is null and r.ctid >= '(0,0)'
   limit 1
),
clock as materialized (
  select r.instant, 9222424646399999999 - (extract(epoch from r.instant) * 1000000)::bigint as room_us
    from (select clock_timestamp() as instant) as r
),
bounds as materialized (
  select pg_current_snapshot() as seen, case when w.seen is null then 0
     else least(w.frontier, coalesce(w.positions[width_bucket(
            least(pg_snapshot_xmax(w.seen)::text::bigint,
                  (select min(o.id::text::bigint) from pg_snapshot_xip(w.seen) as o (id)
                    where pg_visible_in_snapshot(o.id, pg_current_snapshot()))), w.xids)], 0)) end as low,
         coalesce(w.positions[width_bucket(pg_snapshot_xmin(pg_current_snapshot())::text::bigint, w.xids)], 0)
           as settled,
         (coalesce(current_setting('awa.lane', true), '') = $1::bigint::text
 and ($9::int is null
  or (coalesce(pg_sequence_last_value(%4$L::pg_catalog.regclass), 0) = $10::bigint * 1024 + $9
      and coalesce(pg_sequence_last_value(%5$L::pg_catalog.regclass), 0) = $11::bigint))) as stays,
         clock.instant, case when span.us is not null then (clock.instant + interval '1.048576 s' * (least(span.us, clock.room_us) >> 20)
               + interval '0.000001 s' * (least(span.us, clock.room_us) & 1048575)) end as ends_at
    from (select $2::text::pg_snapshot as seen, $3::bigint as frontier, $4::bigint[] as positions,
                 $5::bigint[] as xids) as w
   cross join clock
   cross join (select $8::bigint as us) as span
   where not exists (select from ready_first)
),
spent as materialized (
  select greatest((select low from bounds where stays), max(e.spent_to)) as position, range_agg(e.range) as positions
    from (select e.spent_to, unnest(e.ranges) as range
            from %2$s.ready_claim_attempt_batches%7$s e
           where e.lane_id = $1 and e.last_seq > (select low from bounds where stays)) as e
),
found as materialized (
  select f.ready_slot, f.ready_generation, f.lane_seq, f.job_id, f.run_lease, f.attempt, f.max_attempts, f.run_at,
         f.created_at, f.kind, f.args::text as args, f.payload::text as payload
    from (select r.*
            from %2$s.ready_entries%7$s r
           where r.lane_id = $1 and r.lane_seq > (select position from spent)
             and (select positions from spent) @> r.lane_seq is not true
           order by r.lane_seq
           limit (select $6::bigint)) as f
),
cut as materialized (
  select w.place - 1 as n
    from (select row_number() over (rows unbounded preceding) as place,
                 sum(f.bytes) over (rows unbounded preceding) as bytes
            from (select octet_length(f.args) + coalesce(octet_length(f.payload), 0) as bytes
                    from found f
                  offset 0) as f) as w
   where w.bytes > $7 and w.place > 1
   limit 1
),
parts as materialized (
  select p.*, $9::int as ready_slot, $10::bigint as ready_generation, b.seen, b.stays, b.low, b.settled,
         b.instant, b.ends_at,
         case when p.bounded then least(p.last_seq, b.settled) else b.settled end as spent_to,
         (select current_slot from %2$s.claim_ring_state) as claim_slot,
         case when p.n > 0 then (nextval(%6$L::pg_catalog.regclass) + 4095) / 4096 * 4096 end as batch_id
    from (select count(*)::int as n, min(lane_seq) as first_seq, max(lane_seq) as last_seq, array_agg(lane_seq) as lane_seqs,
             case when bool_and(job_id = lane_seq) then null else array_agg(job_id) end as job_ids,
             case when min(run_lease) = max(run_lease) then array[min(run_lease) + 1]
                  else array_agg(run_lease + 1) end as run_leases,
             case when min(attempt) = max(attempt) then array[(min(attempt) + 1)::smallint]
                  else array_agg((attempt + 1)::smallint) end as attempts, count(*) = $6::bigint or exists (select from cut) as bounded
            from (select * from found limit (select n from cut)) as f) as p
   cross join bounds b
),
evidence as (
  insert into %2$s.ready_claim_attempt_batches%7$s
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, $1, f.first_seq, p.last_seq, p.n, p.batch_id, p.instant, p.spent_to,
         case when p.last_seq <= p.settled or p.last_seq - p.first_seq + 1 = p.n
              then int8multirange(int8range(f.first_seq, p.last_seq, '[]'))
              else (select range_agg(int8range(case when s.lane_seq <= p.settled then f.first_seq else s.lane_seq end,
                                               s.lane_seq, '[]'))
                      from unnest(p.lane_seqs) as s (lane_seq)) end
    from parts p
   cross join lateral (select case when p.first_seq <= p.settled then p.low + 1 else p.first_seq end) as f (first_seq)
   where p.n > 0
),
receipts as (
  insert into %2$s.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n,
          lane_seqs, job_ids, run_leases, attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, $1, p.instant, p.ends_at, p.n,
         p.lane_seqs, p.job_ids, p.run_leases, p.attempts, $12::bigint
    from parts p
   where p.n > 0
)
select p.seen::text as seen, p.instant as attempted_at, p.ends_at as deadline_at, p.bounded, not p.stays as moved,
       p.claim_slot, case when p.n > 0 then array[p.batch_id] else '{}' end as batch_ids,
       null::int as part, null::bigint as lane_seq, null::bigint as job_id, null::bigint as run_lease,
       null::smallint as attempt, null::smallint as max_attempts, null::timestamptz as run_at,
       null::timestamptz as created_at, null::int as traits, null::text as kind, null::text as args,
       null::text as payload
  from parts p
 union all
(select null, null, null, null, null, null, null, null,
       f.lane_seq, nullif(f.job_id, f.lane_seq), nullif(f.run_lease + 1, 1), nullif(f.attempt + 1, 1)::smallint,
       f.max_attempts, f.run_at, nullif(f.created_at, f.run_at), null::int, f.kind, f.args, f.payload
  from found f
 limit (select n from cut));
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, 15) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_claim_open(bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, int)
    returns table (seen text, attempted_at timestamptz, deadline_at timestamptz, bounded boolean, moved boolean, claim_slot int,
      batch_ids bigint[], part int, lane_seq bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
      run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CompleteCompact.sql
  select 'case coalesce($7, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with named_claims as materialized (
  select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.n,
         b.lane_seqs || '{}'::bigint[] as lane_seqs, b.job_ids || '{}'::bigint[] as job_ids,
         b.run_leases || '{}'::bigint[] as run_leases, b.attempts || '{}'::smallint[] as attempts,
         a.first, a.last, ($4::int[])[a.first:a.last] as places,
         ($5::bigint[])[a.first:a.last] as asked_jobs, ($6::bigint[])[a.first:a.last] as asked_leases,
         t.receipts as closed_together, o.receipts as closed_singly, b.deadline_at, b.worker_id, null::int as carried_to
    from unnest((select $1::bigint[]), (select $2::int[]), (select $3::int[])) as a (batch_id, first, last)
   cross join lateral (
     select *
       from %2$s.lease_claim_batches%7$s b
      where b.batch_id = a.batch_id
     offset 0) as b
   cross join lateral (
     select array_agg(c.receipts) as receipts
       from %2$s.lease_claim_closure_batches%7$s c
      where c.batch_id = b.batch_id
     offset 0) as t
   cross join lateral (
     select array_agg(c.receipt_id) as receipts
       from %2$s.lease_claim_closures%7$s c
      where c.claim_slot = b.claim_slot and c.batch_id = b.batch_id
     offset 0) as o
   where coalesce(((select nullif(current_setting('awa.claims', true), '')::jsonb) -> b.batch_id::text)::numeric
                  = extract(epoch from b.claimed_at) * 1000000, true)
),
progressed as materialized (
  select s.job_id, s.run_lease, s.leased
    from unnest((select $5::bigint[]), (select $6::bigint[])) as a (job_id, run_lease)
   cross join lateral (
     select s.job_id, s.run_lease, s.leased
       from %2$s.attempt_state s
      where s.job_id = a.job_id and s.run_lease = a.run_lease
     offset 0) as s
   where (select exists (select from %2$s.attempt_state where ctid >= '(0,0)'))
),
whole as materialized (
  select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at,
         cardinality(b.places) as n, b.lane_seqs[p.first:p.last] as lane_seqs,
         case when b.job_ids <> '{}' then b.job_ids[p.first:p.last] end as job_ids,
         case when cardinality(b.run_leases) = 1 then b.run_leases else b.run_leases[p.first:p.last] end as run_leases,
         case when cardinality(b.attempts) = 1 then b.attempts else b.attempts[p.first:p.last] end as attempts,
         int8multirange(p.receipts) as receipts
    from named_claims b
   cross join lateral (select b.places[1] as first, b.places[cardinality(b.places)] as last) as e
   cross join lateral (select e.first, e.last, int8range(b.batch_id + e.first - 1, b.batch_id + e.last) as receipts
                        where e.first >= 1 and e.last <= b.n and e.last - e.first + 1 = cardinality(b.places)) as p
   where b.asked_jobs = (case when b.job_ids = '{}' then b.lane_seqs else b.job_ids end)[p.first:p.last]
     and case when cardinality(b.run_leases) = 1 then b.run_leases[1] = all (b.asked_leases)
              else b.asked_leases = b.run_leases[p.first:p.last] end
     and b.closed_singly is null
     and (p.receipts && any (b.closed_together)) is not true
     and not exists (select from progressed where leased)
),
others as materialized (
  select o.claim_slot, o.batch_id, o.ready_slot, o.ready_generation, o.lane_id, o.claimed_at,
         count(*)::int as n, array_agg(o.lane_seq) as lane_seqs, array_agg(o.job_id) as job_ids,
         array_agg(o.run_lease) as run_leases, array_agg(o.attempt) as attempts,
         range_agg(int8range(o.batch_id + o.place - 1, o.batch_id + o.place)) as receipts
    from (select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, j.place,
                 b.lane_seqs[j.place] as lane_seq, j.job_id, j.run_lease, coalesce(b.attempts[j.place], b.attempts[1]) as attempt
    from named_claims b
   cross join lateral (
     select unnest(b.places) as place, unnest(b.asked_jobs) as job_id, unnest(b.asked_leases) as run_lease,
            generate_series(b.first, b.last) as entry) as j
   where j.place between 1 and b.n
     and j.job_id = coalesce(b.job_ids[j.place], b.lane_seqs[j.place])
     and j.run_lease = coalesce(b.run_leases[j.place], b.run_leases[1])
     and (b.batch_id + j.place - 1 <@ any (b.closed_together)) is not true
     and (b.batch_id + j.place - 1 = any (b.closed_singly)) is not true
             and b.batch_id not in (select w.batch_id from whole w)
             and (j.job_id, j.run_lease) not in (select p.job_id, p.run_lease from progressed p where p.leased)
           order by b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, j.place) as o
   group by o.claim_slot, o.batch_id, o.ready_slot, o.ready_generation, o.lane_id, o.claimed_at
),
closing as materialized (
  select * from whole
   union all
  select * from others
),
successes as (
  insert into %2$s.receipt_completion_batches
         (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
          last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
  select g.ready_slot, g.ready_generation, g.lane_id, g.claim_slot, cardinality(g.lane_seqs), statement_timestamp(),
         g.first_seq, g.last_seq, g.lane_seqs, nullif(g.job_ids, g.lane_seqs),
         case when g.run_leases[1] = all (g.run_leases) then g.run_leases[1:1] else g.run_leases end,
         case when g.attempts[1] = all (g.attempts) then g.attempts[1:1] else g.attempts end,
         case when g.attempted_at[1] = all (g.attempted_at) then g.attempted_at[1:1] else g.attempted_at end
    from (select c.ready_slot, c.ready_generation, c.lane_id, c.claim_slot,
                 min(c.lane_seqs[1]) as first_seq, max(c.lane_seqs[c.n]) as last_seq,
                 %2$s.concat(c.lane_seqs) as lane_seqs,
                 %2$s.concat(coalesce(c.job_ids, c.lane_seqs)) as job_ids,
                 %2$s.concat(case when cardinality(c.run_leases) = c.n then c.run_leases
                                      else array_fill(c.run_leases[1], array[c.n]) end) as run_leases,
                 %2$s.concat(case when cardinality(c.attempts) = c.n then c.attempts
                                      else array_fill(c.attempts[1], array[c.n]) end) as attempts,
                 %2$s.concat(array_fill(c.claimed_at, array[c.n])) as attempted_at
            from (select * from closing order by ready_slot, ready_generation, lane_id, claim_slot, batch_id) as c
           group by c.ready_slot, c.ready_generation, c.lane_id, c.claim_slot) as g
),
closures as (
  insert into %2$s.lease_claim_closure_batches%7$s
         (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
  select claim_slot, batch_id, ready_slot, ready_generation, n, receipts from closing
),
forgotten as (
  delete from %2$s.attempt_state s
   using progressed p, closing c
   where p.job_id = any (coalesce(c.job_ids, c.lane_seqs))
     and s.job_id = p.job_id and s.run_lease = p.run_lease
)
select array_agg(lower(r)) as first, array_agg(upper(r) - 1) as last
  from closing c
 cross join lateral unnest(c.receipts) as r;
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(-1, 7) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_complete(bigint[], int[], int[], int[], bigint[], bigint[], int)
    returns table (first bigint[], last bigint[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CompleteCompactOne.sql
  select 'case coalesce($5, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with closing as materialized (
  select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$2::int] as lane_seq,
         coalesce(b.attempts[$2], b.attempts[1]) as attempt, $1::bigint + $2 - 1 as receipt_id
    from (select b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs || '{}'::bigint[] as lane_seqs,
                 b.job_ids || '{}'::bigint[] as job_ids, b.run_leases || '{}'::bigint[] as run_leases,
                 b.attempts || '{}'::smallint[] as attempts
            from %2$s.lease_claim_batches_%1$s b
           where b.batch_id = $1 and $2 between 1 and b.n
          offset 0) as b
   where $3::bigint = coalesce(b.job_ids[$2], b.lane_seqs[$2])
     and $4::bigint = coalesce(b.run_leases[$2], b.run_leases[1])
     and coalesce(((select nullif(current_setting('awa.claims', true), '')::jsonb) -> b.batch_id::text)::numeric
                  = extract(epoch from b.claimed_at) * 1000000, true)
     and not exists (select from %2$s.lease_claim_closure_batches_%1$s c
                      where c.batch_id = $1 and c.receipts @> $1 + $2 - 1)
     and not exists (select from %2$s.lease_claim_closures_%1$s c
                      where c.claim_slot = %1$s and c.batch_id = $1 and c.receipt_id = $1 + $2 - 1)
     and not exists (select from %2$s.attempt_state s where s.job_id = $3 and s.run_lease = $4 and s.leased)
),
successes as (
  insert into %2$s.receipt_completion_batches
         (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
          last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
  select ready_slot, ready_generation, lane_id, %1$s, 1, statement_timestamp(), lane_seq, lane_seq, array[lane_seq],
         case when $3 <> lane_seq then array[$3] end, array[$4], array[attempt], array[claimed_at]
    from closing
),
closures as (
  insert into %2$s.lease_claim_closure_batches_%1$s
         (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
  select %1$s, $1, ready_slot, ready_generation, 1, int8multirange(int8range(receipt_id, receipt_id, '[]'))
    from closing
),
forgotten as (
  delete from %2$s.attempt_state s using closing c where s.job_id = $3 and s.run_lease = $4
)
select array[receipt_id] as first, array[receipt_id] as last from closing;
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, 7) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_complete_one(bigint, int, bigint, bigint, int)
    returns table (first bigint[], last bigint[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CloseAttempts.sql
  select 'case coalesce($12, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with clock as materialized (
  select r.instant, 9222424646399999999 - (extract(epoch from r.instant) * 1000000)::bigint as room_us
    from (select clock_timestamp() as instant) as r
),
named_batches as materialized (
  select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.n,
         b.lane_seqs || '{}'::bigint[] as lane_seqs, b.job_ids || '{}'::bigint[] as job_ids,
         b.run_leases || '{}'::bigint[] as run_leases, b.attempts || '{}'::smallint[] as attempts,
         a.first, a.last, ($4::int[])[a.first:a.last] as places,
         ($5::bigint[])[a.first:a.last] as asked_jobs, ($6::bigint[])[a.first:a.last] as asked_leases,
         t.receipts as closed_together, o.receipts as closed_singly, b.deadline_at, b.worker_id, null::int as carried_to
    from unnest((select $1::bigint[]), (select $2::int[]), (select $3::int[])) as a (batch_id, first, last)
   cross join lateral (
     select *
       from %2$s.lease_claim_batches%7$s b
      where b.batch_id = a.batch_id
     offset 0) as b
   cross join lateral (
     select array_agg(c.receipts) as receipts
       from %2$s.lease_claim_closure_batches%7$s c
      where c.batch_id = b.batch_id
     offset 0) as t
   cross join lateral (
     select array_agg(c.receipt_id) as receipts
       from %2$s.lease_claim_closures%7$s c
      where c.claim_slot = b.claim_slot and c.batch_id = b.batch_id
     offset 0) as o
   where coalesce(((select nullif(current_setting('awa.claims', true), '')::jsonb) -> b.batch_id::text)::numeric
                  = extract(epoch from b.claimed_at) * 1000000, true)
),
named_claims as not materialized (
  select * from named_batches
   union all
  select b.claim_slot, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.place,
         array_fill(b.lane_seq, '{1}', array[b.place]), array_fill(b.job_id, '{1}', array[b.place]),
         array_fill(b.run_lease, '{1}', array[b.place]), array_fill(b.attempt, '{1}', array[b.place]),
         e.entry, e.entry, array[b.place], ($5::bigint[])[e.entry:e.entry], ($6::bigint[])[e.entry:e.entry],
         null, null, b.deadline_at, b.worker_id, b.carried_to
    from (select a.*
            from unnest((select $1::bigint[]), (select $2::int[]), (select $3::int[])) as a (batch_id, first, last)
           where a.batch_id not in (select n.batch_id from named_batches n)
          offset 0) as a
   cross join lateral %2$s.carried_receipts(a.batch_id, a.batch_id + 4095) as b
   cross join lateral (select a.first - 1 + array_position(($4::int[])[a.first:a.last], b.place) as entry) as e
   where e.entry is not null and coalesce(((select nullif(current_setting('awa.claims', true), '')::jsonb) -> b.batch_id::text)::numeric
                  = extract(epoch from b.claimed_at) * 1000000, true)
),
held as materialized (
  select l.lease_slot, l.job_id, l.run_lease
    from (select min(a.job) as first, max(a.job) as last from unnest($5::bigint[]) as a (job)) as m
   cross join unnest(array(select slot from %2$s.lease_ring_slots where ctid >= '(0,0)')) as s (slot)
   cross join lateral (
     select l.lease_slot, l.job_id, l.run_lease
       from %2$s.leases l
      where l.lease_slot = s.slot and l.job_id between m.first and m.last
     offset 0) as l
),
progressed as materialized (
  select s.job_id, s.run_lease, s.leased
    from unnest((select $5::bigint[]), (select $6::bigint[])) as a (job_id, run_lease)
   cross join lateral (
     select s.job_id, s.run_lease, s.leased
       from %2$s.attempt_state s
      where s.job_id = a.job_id and s.run_lease = a.run_lease
     offset 0) as s
   where (select exists (select from %2$s.attempt_state where ctid >= '(0,0)'))
),
requested as materialized (
  select r.job_id, r.run_lease
    from unnest((select $5::bigint[]), (select $6::bigint[])) as a (job_id, run_lease)
   cross join lateral (
     select r.job_id, r.run_lease
       from %2$s.cancel_requests r
      where r.job_id = a.job_id and r.run_lease = a.run_lease
     offset 0) as r
   where (select exists (select from %2$s.cancel_requests where ctid >= '(0,0)'))
),
left_progress as materialized (
  select nullif(current_setting('awa.progress', true), '')::jsonb as progress,
         nullif(current_setting('awa.logs', true), '')::jsonb as logs
),
left_details as materialized (select nullif(current_setting('awa.details', true), '')::jsonb as details),
proved as materialized (
  select b.claim_slot, b.carried_to, b.batch_id, b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at,
         b.lane_seqs[j.place] as lane_seq, j.job_id, j.run_lease, j.entry,
         coalesce(b.attempts[j.place], b.attempts[1]) as attempt, b.batch_id + j.place - 1 as receipt_id
    from named_claims b
   cross join lateral (
     select unnest(b.places) as place, unnest(b.asked_jobs) as job_id, unnest(b.asked_leases) as run_lease,
            generate_series(b.first, b.last) as entry) as j
   where j.place between 1 and b.n
     and j.job_id = coalesce(b.job_ids[j.place], b.lane_seqs[j.place])
     and j.run_lease = coalesce(b.run_leases[j.place], b.run_leases[1])
     and (b.batch_id + j.place - 1 <@ any (b.closed_together)) is not true
     and (b.batch_id + j.place - 1 = any (b.closed_singly)) is not true
),
closing as materialized (
  select p.*, e.delay_us, r.kind, r.args, r.max_attempts, r.run_at, r.created_at, r.unique_key, r.unique_states,
         case when h.ending in ('retry', 'snooze') and r.kind is null then 'failed' else h.ending end as ending,
         case when e.ending = 'completed' and ((select logs from left_progress) -> (p.job_id || ':' || p.run_lease)) is null then null
              else (case when r.payload is null then '{}' when jsonb_typeof(r.payload) = 'object' then r.payload
      else jsonb_build_object('payload', r.payload) end)
                   || coalesce(((select logs from left_progress) -> (p.job_id || ':' || p.run_lease)), '{}')
                   || case when e.ending = 'completed' then '{}'
                      when h.ending = 'snooze' and r.kind is not null then jsonb_build_object(
                        'snoozed', jsonb_build_object('lease', p.run_lease, 'times', e.times,
                                                      'why', coalesce(told.details ->> 'detail', e.error)))
                      else jsonb_build_object('errors', jsonb_path_query_array(
  case when jsonb_typeof(r.payload -> 'errors') = 'array' then r.payload -> 'errors' else '[]' end
  || jsonb_build_array(jsonb_build_object(
       'attempt', p.attempt, 'error', told.error, 'ms', floor(extract(epoch from clock.instant - p.claimed_at) * 1000),
       'at', to_char(clock.instant at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')) || coalesce(told.details, '{}')),
  'lax $[last - $"kept" + 1 to last]', jsonb_build_object('kept', $10::bigint))) end
                   || case when e.ending = 'completed' or (select progress from left_progress) -> (p.job_id || ':' || p.run_lease) is null then '{}'
                           else jsonb_build_object('progress', (select progress from left_progress) -> (p.job_id || ':' || p.run_lease)) end
              end as payload
    from proved p
    join unnest($7::text[], $8::text[], $9::bigint[], $11::bigint[]) with ordinality
         as e (ending, error, delay_us, times, entry) on e.entry = p.entry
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
        from %2$s.ready_entries r
       where r.ready_slot = p.ready_slot and r.ready_generation = p.ready_generation
         and r.lane_id = p.lane_id and r.lane_seq = p.lane_seq
      offset 0) as r on true
),
lanes as materialized (
  select distinct c.lane_id from closing c where c.ending = 'failed' and c.kind is not null
),
dead_letters as materialized (
  select l.lane_id, s.current_slot as slot, s.generation
    from lanes n
   cross join lateral (select l.lane_id, l.queue from %2$s.queue_lanes l where l.lane_id = n.lane_id offset 0) as l
   cross join lateral (select from %2$s.dead_letter_queues q where q.queue = l.queue offset 0) as q
   cross join %2$s.dead_letter_ring_state s
   where (select exists (select from %2$s.dead_letter_queues where ctid >= '(0,0)'))
),
ended as (
  insert into %2$s.done_entries as d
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
  insert into %2$s.queue_terminal_count_deltas
         (ready_slot, ready_generation, lane_id, counter_bucket, state, delta)
  select d.ready_slot, d.ready_generation, d.lane_id, ((d.job_id %% 8 + 8) %% 8)::smallint, d.state, count(*)
    from ended d
   group by d.ready_slot, d.ready_generation, d.lane_id, ((d.job_id %% 8 + 8) %% 8)::smallint, d.state
),
deferred as (
  insert into %2$s.deferred_jobs
         (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind,
          args, payload, unique_key, unique_states)
  select c.job_id, c.lane_id, (clock.instant + interval '1.048576 s' * (least(span.us, clock.room_us) >> 20)
               + interval '0.000001 s' * (least(span.us, clock.room_us) & 1048575)), c.created_at, c.claimed_at, c.run_lease,
         c.attempt - (c.ending = 'snooze')::int, c.max_attempts,
         case c.ending when 'retry' then 'retryable' else 'scheduled' end, c.kind, c.args, c.payload, c.unique_key, c.unique_states
    from closing c
   cross join clock
   cross join lateral (select coalesce(c.delay_us, 0) as us) as span
   where c.ending in ('retry', 'snooze')
),
closures as (
  insert into %2$s.lease_claim_closures%7$s
         (claim_slot, batch_id, receipt_id, ready_slot, ready_generation, closed_at)
  select c.claim_slot, c.batch_id, c.receipt_id, c.ready_slot, c.ready_generation, statement_timestamp()
    from closing c
   where c.carried_to is null
),
carried_closures as (
  insert into %2$s.lease_claim_closures
         (claim_slot, batch_id, receipt_id, ready_slot, ready_generation, closed_at)
  select c.carried_to, c.batch_id, c.receipt_id, c.ready_slot, c.ready_generation, statement_timestamp()
    from closing c
   where c.carried_to is not null
),
released as (
  delete from %2$s.leases l
   using closing c, held h
   where (select exists (select from held))
     and h.job_id = c.job_id and h.run_lease = c.run_lease
     and l.lease_slot = h.lease_slot and l.job_id = h.job_id and l.run_lease = h.run_lease
),
settled as (
  delete from %2$s.cancel_requests r
   using requested q, closing c
   where (select exists (select from requested))
     and q.job_id = c.job_id and q.run_lease = c.run_lease and r.job_id = q.job_id and r.run_lease = q.run_lease
),
forgotten as (
  delete from %2$s.attempt_state s
   using progressed p, closing c
   where p.job_id = c.job_id and p.run_lease = c.run_lease
     and s.job_id = p.job_id and s.run_lease = p.run_lease
)
select array_agg(receipt_id) as first, array_agg(receipt_id) as last from closing
 where (select %2$s.halt_keys(array_agg(c.lane_id), array_agg(c.receipt_id))
          from closing c where c.ending = 'failed' having count(*) > 0) is not false;
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(-1, 7) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_close(bigint[], int[], int[], int[], bigint[], bigint[], text[], text[], bigint[], bigint, bigint[], int)
    returns table (first bigint[], last bigint[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadFlow.sql
  body := pg_catalog.format($sql$return query
select clock_timestamp() as now, coalesce(pg_sequence_last_value(%3$L::pg_catalog.regclass),
                case when has_sequence_privilege(%3$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%3$L::pg_catalog.regclass) end) as position,
       exists (select from %2$s.pauses p where p.until > statement_timestamp() and p.queue in ('', $1) and p.ctid >= '(0,0)')
         or (select bool_or(h.database = current_database() and h.xid = h.xmin and h.table_oid = h.tableoid) or bool_and(h.database is null)
   from %2$s.schema_home h) is not true as paused,
       exists (select from %2$s.requests where ctid >= '(0,0)') as asked,
       q.epoch as settings_epoch, q.version as settings_version, q.is_removed, q.running, q.rate, q.period_us, q.burst, q.group_by, q.group_running, q.group_rate, q.group_period_us,
       q.group_burst, q.order_by, q.fair_by, q.allow_unordered, q.halt_on_failure,
       f.revision, f.epoch, f.version, f.clock, f.read_at, f.checked_at, f.running as attempts, f.level, f.level_at, f.counter,
       f.due_from, f.expires_from, f.attempts_from, f.rekey_after, f.review_from, f.sweep_group, f.sweep_order,
       f.heads
  from (select) as one
  left join %2$s.queue_limits q on q.queue = $1
  left join (select f.* from %2$s.flow_queues f where f.queue = $1 order by f.revision desc limit 1) as f on true;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_queue_flow(text)
    returns table (now timestamptz, "position" bigint, paused boolean, asked boolean, settings_epoch bigint, settings_version bigint,
      is_removed boolean, running int, rate int, period_us bigint, burst int, group_by text, group_running int, group_rate int,
      group_period_us bigint, group_burst int, order_by text, fair_by text, allow_unordered boolean, halt_on_failure boolean,
      revision bigint, epoch bigint, version bigint,
      clock bigint, read_at timestamptz, checked_at bigint, attempts bigint, level bigint, level_at bigint, counter bigint,
      due_from bigint, expires_from bigint, attempts_from bigint, rekey_after bigint, review_from text, sweep_group text,
      sweep_order text, heads bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- FindWaiting.sql
  select 'case coalesce($13, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with ready_first as materialized (
  select from %2$s.ready_entries%7$s r
   where r.ready_slot = case when now() is null then 0 else -1 end and now() is null and r.ctid >= '(0,0)'
   limit 1
),
keys as materialized (
  select q.epoch, q.group_by, q.order_by, coalesce(q.group_by, q.order_by) is not null as are_set,
         case when coalesce(q.group_by, q.order_by) is null
              then least($8::bigint, q.running, case when not $12::boolean then q.burst end) else $6::bigint end as jobs
    from %2$s.queue_limits q
   where q.queue = $1 and not q.is_removed
),
lanes as materialized (
  select l.lane_id, case when (select k.are_set from keys k) then 0 else l.priority end as line
    from %2$s.queue_lanes l
   where l.queue = $1
),
bounds as materialized (
  select pg_current_snapshot() as seen, case when w.seen is null then 0
     else least(w.frontier, coalesce(w.positions[width_bucket(
            least(pg_snapshot_xmax(w.seen)::text::bigint,
                  (select min(o.id::text::bigint) from pg_snapshot_xip(w.seen) as o (id)
                    where pg_visible_in_snapshot(o.id, pg_current_snapshot()))), w.xids)], 0)) end as low,
         coalesce(pg_sequence_last_value(%4$L::pg_catalog.regclass), 0) as open_segment,
         coalesce(pg_sequence_last_value(%5$L::pg_catalog.regclass), 0) as strays
    from (select $2::text::pg_snapshot as seen, $3::bigint as frontier, $4::bigint[] as positions, $5::bigint[] as xids) as w
   where not exists (select from ready_first)
),
spent as materialized (
  select null::int as ready_slot, l.lane_id,
         case when l.has_older then (with near as materialized (
   select e.last_seq, e.spent_to, e.ranges
     from %2$s.ready_claim_attempt_batches%7$s e
    where e.lane_id = l.lane_id and e.last_seq > l.low
 ), spent_floor as materialized (
   select greatest(l.low, (select max(n.spent_to) from near n)) as position
 )
 select coalesce(range_agg(e.range), '{}') + int8multirange(int8range(1, (select position from spent_floor) + 1))
   from (select unnest(n.ranges) as range
           from near n
          where n.last_seq > (select position from spent_floor)) as e)
              else coalesce(l.positions, '{}') + int8multirange(int8range(1, l.low + 1)) end as positions
    from (select n.lane_id, greatest(b.low, e.spent_to) as low, e.positions,
                 e.nth = 8 and e.last_seq > greatest(b.low, e.spent_to) as has_older
            from lanes n
           cross join bounds b
           cross join lateral (
             select max(e.spent_to) as spent_to, max(e.nth) as nth, min(e.last_seq) as last_seq, range_agg(e.range) as positions
               from (select e.spent_to, e.last_seq, row_number() over () as nth, unnest(e.ranges) as range
                       from (select e.* from %2$s.ready_claim_attempt_batches%7$s e
                              where e.lane_id = n.lane_id and e.last_seq > b.low
                              order by e.last_seq desc
                              limit 8) as e) as e) as e
           where exists (select from keys) and ($9::int is null or (b.open_segment, b.strays) = ($10::bigint * 1024 + $9, $11::bigint))
          offset 0) as l
),
stretches as (
  select s.ready_slot, s.lane_id, lower(g) as lo, upper(g) as hi
    from spent s
   cross join lateral unnest(int8multirange(int8range(1, 9223372036854775807))
                             - (select coalesce(range_agg(r), '{}')
                                  from unnest(s.positions) as r
                                 where upper(r) - lower(r) > 32)) as g
),
found as materialized (
  select r.*, r.nth <= (select k.jobs from keys k) and (r.bytes_so_far <= $7::bigint or r.nth = 1) as is_taken
    from (select distinct n.line from lanes n) as x
   cross join lateral (
     select r.*, row_number() over w as nth, sum((pg_column_size(r.args)::bigint * case when pg_column_compression(r.args) is null then 1 else 100 end
 + coalesce(pg_column_size(r.payload)::bigint * case when pg_column_compression(r.payload) is null then 1 else 100 end, 0))) over w as bytes_so_far, (pg_column_size(r.args)::bigint * case when pg_column_compression(r.args) is null then 1 else 100 end
 + coalesce(pg_column_size(r.payload)::bigint * case when pg_column_compression(r.payload) is null then 1 else 100 end, 0)) as bytes
       from (select r.*
               from stretches s
              cross join lateral (
                select r.ready_slot, r.lane_id, r.lane_seq, r.job_id, r.attempt, r.max_attempts, r.run_lease, r.created_at, r.args, r.payload, r.rejoins
                  from %2$s.ready_entries%7$s r
                 where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
                   and not (select p.positions from spent p where p.lane_id = s.lane_id) @> r.lane_seq
                 order by r.lane_seq
                 limit (select k.jobs + 1 from keys k)) as r
              where (select n.line from lanes n where n.lane_id = s.lane_id) = x.line
              order by r.lane_seq
              limit (select k.jobs + 1 from keys k)) as r
     window w as (order by r.lane_seq rows unbounded preceding)) as r
),
taken as materialized (
  select r.*, case when r.bytes > 1000 or r.attempt = 32767 or r.run_lease = 9223372036854775807
                   then %2$s.claim_error(r.attempt, r.run_lease, r.args, r.payload) is not null end as is_unreadable
    from found r
   where r.is_taken
),
arrivals as materialized (
  select r.job_id, r.lane_id, r.ready_slot, r.lane_seq, f.group_name, f.order_name, r.rejoins, r.attempt >= r.max_attempts - 1 as is_last_attempt,
         (r.run_lease = 0 and r.payload ? 'expires_in_us'
 and jsonb_typeof(r.payload -> 'expires_in_us') = 'number'
 and r.payload -> 'expires_in_us' <= to_jsonb(extract(epoch from statement_timestamp() - r.created_at) * 1000000)
 and coalesce(r.payload -> 'expires_at_us' <= to_jsonb(extract(epoch from statement_timestamp()) * 1000000), true)) is true as is_expired
    from (select r.* from taken r where r.is_unreadable is not true offset 0) as r
   cross join keys k
   cross join lateral (select coalesce(case when octet_length(v.of_group) > 200
                              then 'sha256:' || encode(sha256(convert_to(v.of_group, 'UTF8')), 'hex') else v.of_group end, '')
                  as group_name,
                case when octet_length(v.of_order) > 200
                     then 'sha256:' || encode(sha256(convert_to(v.of_order, 'UTF8')), 'hex') else v.of_order end as order_name
           from (select case when strpos(k.group_by, chr(31)) = 0 then r.args ->> k.group_by
                             else r.args #>> string_to_array(k.group_by, chr(31)) end as of_group,
                        case when strpos(k.order_by, chr(31)) = 0 then r.args ->> k.order_by
                             else r.args #>> string_to_array(k.order_by, chr(31)) end as of_order
                 offset 0) as v) as f
)
select b.seen::text as seen, (select count(*) from lanes) as lanes, (select k.epoch from keys k) as epoch, b.open_segment, b.strays,
       (select min(r.lane_seq) from found r where not r.is_taken) as left_from, null::bigint as job_id,
       (select min(r.lane_id) from taken r where r.is_unreadable) as lane_id, null::int as ready_slot, null::bigint as lane_seq,
       null::text as group_name, null::text as order_name, null::boolean as rejoins, null::boolean as is_last_attempt, null::boolean as is_expired
  from bounds b
 where (select set_config('awa.arrived_keys', coalesce(jsonb_agg(array[a.group_name, a.order_name])::text, ''), true)
          from (select distinct a.group_name, a.order_name from arrivals a) as a) is not null
 union all
select null, null, null, null, null, null, a.* from arrivals a
 order by lane_seq;
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(-1, 15) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_arrivals(text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, boolean, int)
    returns table (seen text, lanes bigint, epoch bigint, open_segment bigint, strays bigint, left_from bigint, job_id bigint,
      lane_id bigint, ready_slot int, lane_seq bigint, group_name text, order_name text, rejoins boolean, is_last_attempt boolean, is_expired boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckAttempts.sql
  body := pg_catalog.format($sql$return query
with asked as materialized (
  select a.*
    from unnest((select $2::bigint[])) as n (receipt_id)
   cross join lateral (select a.* from %2$s.flow_attempts a where a.queue = $1 and a.receipt_id = n.receipt_id offset 0) as a
   union all
  select a.* from %2$s.flow_attempts a where a.queue = $1 and a.receipt_id >= $3::bigint
),
batches as materialized (select distinct c.receipt_id - c.receipt_id %% 4096 as batch_id from asked c),
claims as materialized (
  select b.claim_slot, b.batch_id, int8range(b.batch_id, b.batch_id + b.n) as receipts
    from batches a
   cross join lateral (select b.claim_slot, b.batch_id, b.n from %2$s.lease_claim_batches b
                        where b.batch_id = a.batch_id offset 0) as b
),
carried as materialized (
  select int8range(c.receipt_id, c.receipt_id, '[]') as receipts
    from (select a.batch_id from batches a except select c.batch_id from claims c) as a
   cross join lateral %2$s.carried_receipts(a.batch_id, a.batch_id + 4095) as c
),
closed as materialized (
  select unnest(x.receipts) as receipts
    from claims c
   cross join lateral (select x.receipts from %2$s.lease_claim_closure_batches x
                        where x.claim_slot = c.claim_slot and x.batch_id = c.batch_id offset 0) as x
   union all
  select int8range(x.receipt_id, x.receipt_id, '[]')
    from claims c
   cross join lateral (select x.receipt_id from %2$s.lease_claim_closures x
                        where x.claim_slot = c.claim_slot and x.batch_id = c.batch_id offset 0) as x
),
checked as materialized (
  select a.receipt_id, a.job_id, a.group_name, a.order_name,
         (select coalesce((select range_agg(c.receipts) from (select receipts from claims union all table carried) as c), '{}')
                 - coalesce((select range_agg(x.receipts) from closed x), '{}')) @> a.receipt_id as is_open
    from asked a
)
select a.*
  from checked a
 where (select set_config('awa.released_keys', coalesce(jsonb_agg(array[c.group_name, c.order_name])::text, ''), true)
          from checked c
         where not c.is_open) is not null
 order by a.receipt_id;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_attempts(text, bigint[], bigint)
    returns table (receipt_id bigint, job_id bigint, group_name text, order_name text, is_open boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadGroups.sql
  body := pg_catalog.format($sql$return query
with noted as materialized (select n.* from (select k.keys ->> 0 as group_name, k.keys ->> 1 as order_name, s.name = 'awa.released_keys' as is_released
   from (values ('awa.arrived_keys'), ('awa.released_keys')) as s (name)
  cross join jsonb_array_elements(nullif(current_setting(s.name, true), '')::jsonb) as k (keys)) as n where $3::boolean),
request as materialized (
  select t.now, f.due_from, f.clock + greatest((extract(epoch from t.now - f.read_at) * 1000000)::bigint, 0) as clock,
         q.group_running, q.group_burst, r.jobs, $4::bigint - ($5::bigint - r.jobs) as listed
    from (select clock_timestamp() as now) as t
    left join %2$s.queue_limits q on q.queue = $1
    left join (select f.* from %2$s.flow_queues f where f.queue = $1 order by f.revision desc limit 1) as f on true
   cross join lateral (
     select case when $3
                 then greatest(least($5, q.burst, q.running - coalesce(f.running, 0) + (select count(*) from noted n where n.is_released)), 0)
                 else $5 end as jobs) as r
),
names as materialized (
  select n.group_name, max(n.nth) as nth
    from (select g.group_name, row_number() over (order by g.due, g.turn) as nth
            from (select g.group_name, g.due, g.turn
                    from %2$s.flow_groups g
                   where g.queue = $1 and g.due between (select r.due_from from request r) and (select r.clock + $6::bigint from request r)
                   order by g.due, g.turn
                   limit (select r.listed from request r)) as g
           union all
          select unnest((select $2::text[])), null
           union all
          select n.group_name, null from noted n) as n
   group by n.group_name
),
groups as materialized (
  select n.group_name, n.nth, g.running as attempts, g.level, g.level_at, g.due, g.turn, g.expires, g.servings, g.lines,
         o.running, o.rate, o.period_us, o.burst, p.until as paused_until,
         case when n.nth is null or g.due <= (select r.clock from request r)
              then coalesce(g.lines[1] + g.lines[3] + g.lines[5] + g.lines[7], 0) else 0 end as waiting
    from names n
    left join lateral (select g.* from %2$s.flow_groups g
                        where g.queue = $1 and g.group_name = n.group_name order by g.revision desc limit 1) as g on true
    left join lateral (select o.* from %2$s.group_limits o
                        where (select exists (select from %2$s.group_limits a where a.queue = $1))
                          and o.queue = $1 and o.group_name = n.group_name offset 0) as o on true
    left join lateral (select p.until from %2$s.group_pauses p
                        where (select exists (select from %2$s.group_pauses a where a.queue = $1 and a.until > statement_timestamp()))
                          and p.queue = $1 and p.group_name = n.group_name and p.until > statement_timestamp()
                        order by p.until desc limit 1) as p on true
),
able as materialized (
  select g.*, case when row_number() over (order by g.waiting = 0, g.due, g.turn) <= greatest(r.listed, r.jobs)
                   then least(g.waiting, coalesce(g.running, r.group_running),
                              case when r.listed > 0 then coalesce(g.burst, r.group_burst) end) else 0 end as jobs
    from groups g
   cross join request r
),
share as materialized (
  select greatest(max(ceil(((select r.jobs from request r) - a.of_smaller) / a.groups_left)), 0)::bigint as jobs
    from (select sum(a.jobs) over w - a.jobs as of_smaller, count(*) over () - row_number() over w + 1 as groups_left
            from able a
           where a.jobs > 0
          window w as (order by a.jobs rows unbounded preceding)) as a
)
select (select r.now from request r) as now, g.group_name, g.nth is not null as is_listed,
       coalesce(g.nth = (select r.listed from request r), false) as ends_list, g.attempts, g.level, g.level_at, g.due, g.turn, g.expires,
       g.servings, g.lines, g.running, g.rate, g.period_us, g.burst, g.paused_until, g.line_max, j.flow_priority as priority, j.flow_number,
       j.job_id, j.lane_id, j.flow_order as order_name, j.is_last_attempt, j.is_expired, j.bytes, k.head, k.running as order_running, k.after_number
  from (select) as one
  left join (select a.*, least(a.jobs, 2 * (select s.jobs from share s)) as line_max from able a) as g on true
  left join lateral (
    select r.*
      from (values (1::smallint), (2::smallint), (3::smallint), (4::smallint)) as l (priority)
     cross join lateral (
       select r.flow_priority, r.flow_number, r.job_id, r.lane_id, r.flow_order, r.attempt >= r.max_attempts - 1 as is_last_attempt,
              (r.run_lease = 0 and r.payload ? 'expires_in_us'
 and jsonb_typeof(r.payload -> 'expires_in_us') = 'number'
 and r.payload -> 'expires_in_us' <= to_jsonb(extract(epoch from statement_timestamp() - r.created_at) * 1000000)
 and coalesce(r.payload -> 'expires_at_us' <= to_jsonb(extract(epoch from statement_timestamp()) * 1000000), true)) is true as is_expired, (pg_column_size(r.args)::bigint * case when pg_column_compression(r.args) is null then 1 else 100 end
 + coalesce(pg_column_size(r.payload)::bigint * case when pg_column_compression(r.payload) is null then 1 else 100 end, 0)) as bytes
         from %2$s.deferred_jobs r
        where r.flow_queue = $1 and r.flow_group = g.group_name and r.flow_priority = l.priority and r.flow_number > g.lines[2 * l.priority]
        order by r.flow_number
        limit least(g.line_max, g.lines[2 * l.priority - 1])) as r
     where g.line_max > 0 and g.lines[2 * l.priority - 1] > 0
    offset 0) as j on true
  left join lateral (select k.* from %2$s.flow_orders k
                      where j.flow_order is not null and k.queue = $1 and k.group_name = g.group_name and k.order_name = j.flow_order
                      order by k.revision desc limit 1) as k on true
 order by g.group_name, j.flow_priority, j.flow_number;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_due_groups(text, text[], boolean, bigint, bigint, bigint)
    returns table (now timestamptz, group_name text, is_listed boolean, ends_list boolean, attempts bigint, level bigint, level_at bigint, due bigint,
      turn bigint, expires bigint, servings bigint, lines bigint[], running int, rate int, period_us bigint, burst int,
      paused_until timestamptz, line_max bigint, priority smallint, flow_number bigint, job_id bigint, lane_id bigint, order_name text,
      is_last_attempt boolean, is_expired boolean, bytes bigint, head bigint, order_running bigint, after_number bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadOrders.sql
  body := pg_catalog.format($sql$return query
with lanes as materialized (select array(select l.lane_id from %2$s.queue_lanes l where l.queue = $1) as ids),
has_halts as materialized (select exists (select from %2$s.halted_keys h where h.queue = $1) as is_true),
found as materialized (
  select k.group_name collate "C" as group_name, k.order_name collate "C" as order_name, o.head, o.running, o.after_number, h.halted_by,
         case when not k.searches then false
              when (select case when d.flow_queue is null and (
                                  select true from %2$s.needs n
                                   where n.job_id between d.job_id and d.job_id and n.gates
                                     and (select p.outcome is distinct from 'completed' from %2$s.promises p where p.job_id = n.on_job and p.name = '')
                                   order by n.job_id limit 1) then null
                                when d.flow_queue is null or (d.flow_group, d.flow_order) = (o.group_name, o.order_name) then d.lane_id end
                      from %2$s.deferred_jobs d cross join pg_catalog.generate_series(d.job_id, d.job_id)
                     where d.job_id between o.head and o.head order by d.job_id limit 1) = any ((select ids from lanes)::bigint[])
              then false
              else not exists (
                select from (select r.ready_slot, r.lane_id, r.lane_seq from %2$s.ready_entries r
                              where r.moved_job_id = o.head and r.rejoins is null offset 0) as r
                 where r.lane_id = any ((select ids from lanes)::bigint[])
                   and not exists (select from %2$s.ready_claim_attempt_batches e
                                    where e.ready_slot = r.ready_slot and e.lane_id = r.lane_id and e.last_seq >= r.lane_seq
                                      and e.ranges @> r.lane_seq
                                   offset 0))
         end as head_has_left
    from (select * from unnest((select $2::text[]), $3::text[], $4::boolean[])
           union all
          select distinct n.group_name, n.order_name, true from (select k.keys ->> 0 as group_name, k.keys ->> 1 as order_name, s.name = 'awa.released_keys' as is_released
   from (values ('awa.arrived_keys'), ('awa.released_keys')) as s (name)
  cross join jsonb_array_elements(nullif(current_setting(s.name, true), '')::jsonb) as k (keys)) as n where $5::boolean and n.order_name is not null)
         as k (group_name, order_name, searches)
    left join lateral (select o.* from %2$s.flow_orders o
                        where o.queue = $1 and o.group_name = k.group_name and o.order_name = k.order_name
                        order by o.revision desc limit 1) as o on true
    left join lateral (select h.job_id as halted_by from %2$s.halted_keys h
                        where (select s.is_true from has_halts s)
                          and h.queue = $1 and h.group_name = k.group_name and h.order_name = k.order_name
                        order by h.job_id desc limit 1) as h on true
   where o.head is not null or h.halted_by is not null
)
select o.group_name, o.order_name, o.head, o.running, o.after_number, o.head_has_left, o.halted_by,
       s.job_id, s.lane_id, s.flow_number, s.is_last_attempt, s.is_expired, s.bytes
  from found o
  left join lateral (select r.job_id, r.lane_id, r.flow_number, r.attempt >= r.max_attempts - 1 as is_last_attempt,
                            (r.run_lease = 0 and r.payload ? 'expires_in_us'
 and jsonb_typeof(r.payload -> 'expires_in_us') = 'number'
 and r.payload -> 'expires_in_us' <= to_jsonb(extract(epoch from statement_timestamp() - r.created_at) * 1000000)
 and coalesce(r.payload -> 'expires_at_us' <= to_jsonb(extract(epoch from statement_timestamp()) * 1000000), true)) is true as is_expired, (pg_column_size(r.args)::bigint * case when pg_column_compression(r.args) is null then 1 else 100 end
 + coalesce(pg_column_size(r.payload)::bigint * case when pg_column_compression(r.payload) is null then 1 else 100 end, 0)) as bytes
                       from %2$s.deferred_jobs r
                      where o.head_has_left and r.flow_queue = $1 and r.flow_group = o.group_name and r.flow_order = o.order_name
                        and r.flow_priority is null and r.flow_number > o.after_number
                      order by r.flow_number limit 1) as s on true
 order by o.group_name, o.order_name;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_heads(text, text[], text[], boolean[], boolean)
    returns table (group_name text, order_name text, head bigint, running bigint, after_number bigint, head_has_left boolean, halted_by bigint,
      job_id bigint, lane_id bigint, flow_number bigint, is_last_attempt boolean, is_expired boolean, bytes bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ClaimInPlace.sql
  select 'case coalesce($8, -1) ' || pg_catalog.string_agg(pg_catalog.format($sql$when %1$s then return query
with taken as materialized (
  select r.*, a.nth, row_number() over (partition by r.ready_slot, r.ready_generation, r.lane_id order by r.lane_seq) as place
    from unnest((select $1::int[]), $2::bigint[], $3::bigint[]) with ordinality as a (slot, lane_id, lane_seq, nth)
   cross join lateral (select r.* from %2$s.ready_entries%7$s r
                        where r.ready_slot = a.slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq offset 0) as r
),
parts as materialized (
  select p.*, (select current_slot from %2$s.claim_ring_state where ctid >= '(0,0)') as claim_slot, (nextval(%6$L::pg_catalog.regclass) + 4095) / 4096 * 4096 as batch_id
    from (select ready_slot, ready_generation, lane_id, count(*)::int as n, min(lane_seq) as first_seq, max(lane_seq) as last_seq, array_agg(lane_seq) as lane_seqs,
             case when bool_and(job_id = lane_seq) then null else array_agg(job_id) end as job_ids,
             case when min(run_lease) = max(run_lease) then array[min(run_lease) + 1]
                  else array_agg(run_lease + 1) end as run_leases,
             case when min(attempt) = max(attempt) then array[(min(attempt) + 1)::smallint]
                  else array_agg((attempt + 1)::smallint) end as attempts, range_agg(int8range(lane_seq, lane_seq, '[]')) as ranges
            from (select ready_slot, ready_generation, lane_id, lane_seq, job_id, run_lease, attempt
                    from taken
                   order by ready_slot, ready_generation, lane_id, lane_seq) as f
           group by ready_slot, ready_generation, lane_id
           order by ready_slot, ready_generation, lane_id) as p
),
evidence as (
  insert into %2$s.ready_claim_attempt_batches%7$s
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, p.lane_id, p.first_seq, p.last_seq, p.n, p.batch_id, $5::timestamptz,
         least(p.last_seq, $4::bigint), p.ranges
    from parts p
),
receipts as (
  insert into %2$s.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n, lane_seqs, job_ids, run_leases,
          attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, p.lane_id, $5, $6::timestamptz, p.n, p.lane_seqs, p.job_ids,
         p.run_leases, p.attempts, $7::bigint
    from parts p
)
select (select min(claim_slot) from parts) as claim_slot,
       (select p.batch_id from parts p
         where (p.ready_slot, p.ready_generation, p.lane_id) = (f.ready_slot, f.ready_generation, f.lane_id)) as batch_id,
       f.place, f.job_id, f.run_lease + 1 as run_lease, (f.attempt + 1)::smallint as attempt, f.max_attempts, f.run_at, f.created_at,
       null::int as traits, f.kind, f.args::text as args, f.payload::text as payload
  from (select f.* from taken f order by f.nth offset 0) as f
 where (select set_config('awa.claimed_receipts', array(
                 select f.place - 1 + (select p.batch_id from parts p
                                        where (p.ready_slot, p.ready_generation, p.lane_id) = (f.ready_slot, f.ready_generation, f.lane_id))
                   from taken f
                  order by f.nth)::text, true)) is not null;
$sql$,
           variadic s.slot::text || names || case when s.slot < 0 then '' else '_' || s.slot end), '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(-1, 15) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_claim_in_place(int[], bigint[], bigint[], bigint, timestamptz, timestamptz, bigint, int)
    returns table (claim_slot int, batch_id bigint, place bigint, job_id bigint, run_lease bigint, attempt smallint,
      max_attempts smallint, run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ParkJobs.sql
  body := pg_catalog.format($sql$return query
with taken as materialized (
  select r.*, a.group_name, a.order_name, a.priority, a.number
    from unnest((select $3::int[]), $4::bigint[], $5::bigint[], $6::text[], $7::text[], $8::smallint[], $9::bigint[])
         as a (slot, lane_id, lane_seq, group_name, order_name, priority, number)
   cross join lateral (select r.* from %2$s.ready_entries r
                        where r.ready_slot = a.slot and r.lane_id = a.lane_id and r.lane_seq = a.lane_seq offset 0) as r
),
tombstoned as (
  insert into %2$s.ready_tombstones (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select t.ready_slot, t.ready_generation, t.lane_id, t.lane_seq, t.job_id, statement_timestamp() from taken t
),
covered as (
  insert into %2$s.ready_claim_attempt_batches
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, spent_to, ranges)
  select t.ready_slot, 0, t.ready_generation, t.lane_id, min(t.lane_seq), max(t.lane_seq), statement_timestamp(), $2::bigint,
         range_agg(int8range(t.lane_seq, t.lane_seq, '[]'))
    from taken t
   group by t.ready_slot, t.ready_generation, t.lane_id
),
parked as (
  insert into %2$s.deferred_jobs
         (job_id, lane_id, run_at, created_at, run_lease, attempt, max_attempts, kind, args, payload, unique_key, unique_states,
          due_at, flow_number, flow_priority, flow_queue, flow_group, flow_order)
  select case when (select true from %2$s.deferred_jobs d cross join pg_catalog.generate_series(d.job_id, d.job_id) where d.job_id between t.job_id and t.job_id order by d.job_id limit 1)
                or lag(t.job_id) over (order by t.job_id) = t.job_id then nextval(%3$L::pg_catalog.regclass) else t.job_id end,
         t.lane_id, '10000-01-01 00:00:00+00'::timestamptz, t.created_at, t.run_lease, t.attempt, t.max_attempts, t.kind, t.args, t.payload,
         t.unique_key, t.unique_states, t.run_at, t.number, t.priority, $1::text, t.group_name, t.order_name
    from taken t
)
select count(*) as jobs from taken;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_park(text, bigint, int[], bigint[], bigint[], text[], text[], smallint[], bigint[])
    returns table (jobs bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReparkJobs.sql
  body := pg_catalog.format($sql$return query
with taken as (
  delete from %2$s.deferred_jobs j
   where j.ctid = any (array(select d.ctid
                               from unnest((select $1::bigint[])) with ordinality as a (job_id, place)
                              cross join lateral (select d.ctid, d.flow_queue, d.lane_id from %2$s.deferred_jobs d cross join pg_catalog.generate_series(d.job_id, d.job_id)
                                                   where d.job_id between a.job_id and a.job_id
                                                   order by d.job_id limit 1) as d
                              where d.flow_queue is not null and d.lane_id is distinct from ($2::bigint[])[a.place]))
  returning j.*
),
placed as materialized (
  select j.*, a.group_name, a.order_name, a.priority, a.number
    from taken j
    full join unnest((select $1::bigint[]), $3::text[], $4::text[], $5::smallint[], $6::bigint[])
         as a (job_id, group_name, order_name, priority, number) on a.job_id = j.job_id
),
parked as (
  insert into %2$s.deferred_jobs
         (job_id, lane_id, run_at, created_at, run_lease, attempt, max_attempts, kind, args, payload, unique_key, unique_states,
          due_at, flow_number, flow_priority, flow_queue, flow_group, flow_order)
  select j.job_id, j.lane_id, j.run_at, j.created_at, j.run_lease, j.attempt, j.max_attempts, j.kind, j.args, j.payload,
         j.unique_key, j.unique_states, j.due_at, j.number, j.priority, j.flow_queue, j.group_name, j.order_name
    from placed j
   where j.job_id is not null
)
select %2$s.expect_parked(count(*), cardinality($1::bigint[])) as jobs from taken;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_repark(bigint[], bigint[], text[], text[], smallint[], bigint[])
    returns table (jobs bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ServeJobs.sql
  body := pg_catalog.format($sql$return query
with asked as materialized (
  select *
    from unnest((select $2::text[]), $3::smallint[], $4::bigint[]) with ordinality as a (group_name, priority, number, nth)
),
taken as (
  delete from %2$s.deferred_jobs j
   where j.ctid = any (array(select (select r.ctid from %2$s.deferred_jobs r
                                      where r.flow_queue = $1 and r.flow_group = a.group_name and r.flow_priority = a.priority
                                        and r.flow_number between a.number and a.number
                                      order by r.flow_number limit 1)
                               from asked a))
  returning j.*
),
served as materialized (
  select j.*, case when pg_current_xact_id() is not null then nextval(%3$L::pg_catalog.regclass) end as lane_seq
    from (select j.*, row_number() over (partition by j.lane_id order by j.flow_number) as place
            from taken j
           order by j.lane_id, j.flow_number
          offset 0) as j
),
parts as materialized (
  select p.*, s.current_slot as ready_slot, s.generation as ready_generation,
         (select current_slot from %2$s.claim_ring_state where ctid >= '(0,0)') as claim_slot, (nextval(%6$L::pg_catalog.regclass) + 4095) / 4096 * 4096 as batch_id
    from (select lane_id, count(*)::int as n, min(lane_seq) as first_seq, max(lane_seq) as last_seq, array_agg(lane_seq) as lane_seqs,
             case when bool_and(job_id = lane_seq) then null else array_agg(job_id) end as job_ids,
             case when min(run_lease) = max(run_lease) then array[min(run_lease) + 1]
                  else array_agg(run_lease + 1) end as run_leases,
             case when min(attempt) = max(attempt) then array[(min(attempt) + 1)::smallint]
                  else array_agg((attempt + 1)::smallint) end as attempts, range_agg(int8range(lane_seq, lane_seq, '[]')) as ranges
            from (select lane_id, lane_seq, job_id, run_lease, attempt from served order by lane_id, lane_seq) as f
           group by lane_id
           order by lane_id) as p
    left join %2$s.queue_ring_state s on s.ctid >= '(0,0)'
),
appended as (
  insert into %2$s.ready_entries
         (ready_slot, ready_generation, lane_id, lane_seq, moved_job_id, run_lease, attempt, max_attempts, run_at, created_at, kind,
          args, payload, unique_key, unique_states)
  select (select min(ready_slot) from parts), (select min(ready_generation) from parts), j.lane_id, j.lane_seq, j.job_id,
         j.run_lease, j.attempt, j.max_attempts, j.due_at, j.created_at, j.kind, j.args, j.payload, j.unique_key, j.unique_states
    from served j
),
evidence as (
  insert into %2$s.ready_claim_attempt_batches
         (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
  select p.ready_slot, p.ready_generation, p.lane_id, p.first_seq, p.last_seq, p.n, p.batch_id, $6::timestamptz, $5::bigint, p.ranges
    from parts p
),
receipts as (
  insert into %2$s.lease_claim_batches
         (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n, lane_seqs, job_ids, run_leases,
          attempts, worker_id)
  select p.claim_slot, p.batch_id, p.ready_slot, p.ready_generation, p.lane_id, $6, $7::timestamptz, p.n, p.lane_seqs, p.job_ids,
         p.run_leases, p.attempts, $8::bigint
    from parts p
),
results as materialized (
  select a.nth, coalesce(f.batch_id + f.place - 1, (nextval(%6$L::pg_catalog.regclass) + 4095) / 4096 * 4096) as receipt_id, f.*
    from asked a
    full join (select s.*, (select p.batch_id from parts p where p.lane_id = s.lane_id) as batch_id from served s offset 0) as f
      on f.flow_number = a.number
)
select f.receipt_id, (select min(claim_slot) from parts) as claim_slot, f.batch_id, f.place, f.job_id, f.run_lease + 1 as run_lease,
       (f.attempt + 1)::smallint as attempt, f.max_attempts, f.due_at as run_at, f.created_at, null::int as traits, f.kind,
       f.args::text as args, f.payload::text as payload
  from (select f.* from results f order by f.nth offset 0) as f
 where (select set_config('awa.served_receipts', array(select r.receipt_id from results r order by r.nth)::text, true)) is not null;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_serve_parked(text, text[], smallint[], bigint[], bigint, timestamptz, timestamptz, bigint)
    returns table (receipt_id bigint, claim_slot int, batch_id bigint,
      place bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint, run_at timestamptz,
      created_at timestamptz, traits int, kind text, args text, payload text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- StoreFlow.sql
  body := pg_catalog.format($sql$return query
with old_flow as (
  delete from %2$s.flow_queues f
   where f.ctid = (select o.ctid from %2$s.flow_queues o where o.queue = $1 order by o.revision desc limit 1)
),
groups as materialized (
  select n.*, o.revision
    from unnest((select $19::text[] || $18::text[]), $20::bigint[], $21::bigint[], $22::bigint[], $23::bigint[], $24::bigint[],
                $25::bigint[], $40::bigint[])
         with ordinality as n (group_name, running, level, level_at, due, turn, servings, expires, place)
    left join lateral (select o.revision from %2$s.flow_groups o
                        where o.queue = $1 and o.group_name = n.group_name order by o.revision desc limit 1) as o on true
),
old_groups as (
  delete from %2$s.flow_groups g
   where g.ctid = any (array(
           select (select o.ctid from %2$s.flow_groups o
                    where o.queue = $1 and o.group_name = n.group_name and o.revision between n.revision - 4 and n.revision
                    order by o.revision limit 1)
             from groups n))
),
new_groups as (
  insert into %2$s.flow_groups (revision, running, level, level_at, due, turn, servings, lines, queue, group_name, expires)
  select coalesce(n.revision + 1, $2::bigint), n.running, n.level, n.level_at, n.due, n.turn, n.servings,
         ($26::bigint[])[n.place * 8 - 7:n.place * 8], $1::text, n.group_name, n.expires
    from groups n
   where n.running is not null
),
orders as materialized (
  select n.*, o.revision
    from unnest((select $29::text[] || $27::text[]), $30::text[] || $28::text[], $31::bigint[], $32::bigint[], $33::bigint[])
         as n (group_name, order_name, head, running, after_number)
    left join lateral (select o.revision from %2$s.flow_orders o
                        where o.queue = $1 and o.group_name = n.group_name and o.order_name = n.order_name
                        order by o.revision desc limit 1) as o on true
),
old_orders as (
  delete from %2$s.flow_orders k
   where k.ctid = any (array(
           select (select o.ctid from %2$s.flow_orders o
                    where o.queue = $1 and o.group_name = n.group_name and o.order_name = n.order_name
                      and o.revision between n.revision - 4 and n.revision
                    order by o.revision limit 1)
             from orders n))
),
new_orders as (
  insert into %2$s.flow_orders (revision, head, running, after_number, queue, group_name, order_name)
  select coalesce(n.revision + 1, $2), n.head, n.running, n.after_number, $1, n.group_name, n.order_name
    from orders n
   where n.head is not null
),
old_attempts as (
  delete from %2$s.flow_attempts a
   where a.ctid = any (array(
           select (select o.ctid from %2$s.flow_attempts o where o.queue = $1 and o.receipt_id = n.receipt_id)
             from unnest((select $34::bigint[])) as n (receipt_id)))
),
new_attempts as (
  insert into %2$s.flow_attempts (receipt_id, job_id, queue, group_name, order_name)
  select n.receipt_id, n.job_id, $1, n.group_name, n.order_name
    from unnest($35::bigint[] || nullif(current_setting('awa.claimed_receipts', true), '')::bigint[]
                                    || nullif(current_setting('awa.served_receipts', true), '')::bigint[],
                $36::bigint[], $37::text[], $38::text[]) as n (receipt_id, job_id, group_name, order_name)
   where n.job_id is not null
  returning receipt_id
)
insert into %2$s.flow_queues
       (revision, epoch, version, clock, read_at, checked_at, running, level, level_at, counter, due_from, attempts_from,
        rekey_after, review_from, sweep_group, sweep_order, queue, expires_from, heads)
values ($2, $3::bigint, $4::bigint, $5::bigint, $6::timestamptz, $7::bigint, $8::bigint, $9::bigint, $10::bigint, $11::bigint,
        $12::bigint, least($13::bigint, (select min(a.receipt_id) from new_attempts a)),
        $14::bigint, $15::text, $16::text, $17::text, $1, $39::bigint, $41::bigint)
returning revision;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_store_flow(text, bigint, bigint, bigint, bigint, timestamptz, bigint, bigint, bigint, bigint, bigint, bigint, bigint, bigint, text, text, text, text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], text[], text[], text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], text[], text[], bigint, bigint[], bigint)
    returns table (revision bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- PollLimited.sql
  body := pg_catalog.format($sql$return query
with ready_first as materialized (
  select from %2$s.ready_entries%7$s r
   where r.ready_slot = case when now() is null then 0 else -1 end and now() is null and r.ctid >= '(0,0)'
   limit 1
),
polled as materialized (
  select l.queue, array_agg(a.lane_id) as lanes, min(a.lane_id) as lane_id,
         exists (select from %2$s.pauses p
                  where p.until > statement_timestamp() and p.queue in ('', l.queue) and p.ctid >= '(0,0)') as is_paused
    from unnest((select $1::bigint[])) as a (lane_id)
   cross join lateral (select l.queue from %2$s.queue_lanes l where l.lane_id = a.lane_id offset 0) as l
   group by l.queue
),
paused as materialized (select array(select unnest(n.lanes) from polled n where n.is_paused order by 1) as lanes),
lanes as materialized (
  select w.lane_id, case when w.seen is null then 0
     else least(w.frontier, coalesce(w.positions[width_bucket(
            least(pg_snapshot_xmax(w.seen)::text::bigint,
                  (select min(o.id::text::bigint) from pg_snapshot_xip(w.seen) as o (id)
                    where pg_visible_in_snapshot(o.id, pg_current_snapshot()))), w.xids)], 0)) end as low
    from (select a.lane_id, a.seen::pg_snapshot as seen, a.frontier,
                 ($6::bigint[])[a.first:a.last] as positions, ($7::bigint[])[a.first:a.last] as xids
            from unnest((select $1::bigint[]), $2::text[], $3::bigint[], $4::int[], $5::int[])
                 as a (lane_id, seen, frontier, first, last)
           where not exists (select from ready_first)
             and a.lane_id <> all ((select p.lanes from paused p)::bigint[])
             and (a.frontier is not null or a.seen is distinct from pg_current_snapshot()::text)
          offset 0) as w
),
spent as materialized (
  select null::int as ready_slot, l.lane_id, (with near as materialized (
   select e.last_seq, e.spent_to, e.ranges
     from %2$s.ready_claim_attempt_batches%7$s e
    where e.lane_id = l.lane_id and e.last_seq > l.low
 ), spent_floor as materialized (
   select greatest(l.low, (select max(n.spent_to) from near n)) as position
 )
 select coalesce(range_agg(e.range), '{}') + int8multirange(int8range(1, (select position from spent_floor) + 1))
   from (select unnest(n.ranges) as range
           from near n
          where n.last_seq > (select position from spent_floor)) as e) as positions
    from (select k.lane_id, case when k.low > 0 then k.low
     else (select coalesce(max(e.spent_to), 0)
             from (select e.spent_to
                     from %2$s.ready_claim_attempt_batches%7$s e
                    where e.lane_id = k.lane_id
                    order by e.last_seq desc
                    limit 8) as e) end as low from lanes k offset 0) as l
),
stretches as (
  select s.ready_slot, s.lane_id, lower(g) as lo, upper(g) as hi
    from spent s
   cross join lateral unnest(int8multirange(int8range(1, 9223372036854775807))
                             - (select coalesce(range_agg(r), '{}')
                                  from unnest(s.positions) as r
                                 where upper(r) - lower(r) > 32)) as g
)
select pg_current_snapshot()::text as seen,
       array(select distinct s.lane_id
               from stretches s
               join spent p on p.lane_id = s.lane_id
              cross join lateral (
                select from %2$s.ready_entries r
                 where r.lane_id = s.lane_id and r.lane_seq >= s.lo and r.lane_seq < s.hi
                   and not p.positions @> r.lane_seq
                 order by r.lane_seq
                 limit 1) as found
              union
             select n.lane_id
               from polled n
              where not n.is_paused
                and not exists (
                  select from %2$s.queue_limits q
                   cross join lateral (
                     select f.*, f.clock + (extract(epoch from statement_timestamp() - f.read_at) * 1000000)::bigint as now
                       from %2$s.flow_queues f where f.queue = q.queue order by f.revision desc limit 1) as f
                   where q.queue = n.queue collate "C" and not q.is_removed and (f.epoch, f.version) = (q.epoch, q.version)
                     and f.rekey_after is null and f.review_from is null and f.running = 0 and f.heads = 0 and f.now >= f.clock
                     and (select true from %2$s.flow_groups g
                           where g.queue = q.queue and g.due between f.due_from and f.now + $8::bigint order by g.due limit 1) is null
                     and (select true from %2$s.flow_groups g
                           where g.queue = q.queue and g.expires between f.expires_from and f.now order by g.expires limit 1) is null
                  offset 0)
              order by 1) as holding,
       (select p.lanes from paused p) as paused;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.cached_poll_limited(bigint[], text[], bigint[], int[], int[], bigint[], bigint[], bigint)
    returns table (seen text, holding bigint[], paused bigint[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set enable_bitmapscan = off
    set plan_cache_mode = force_generic_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ClaimSingle.sql
  select 'case $12 / 4 ' || pg_catalog.string_agg(case s.slot % 4 when 0 then 'when ' || s.slot / 4 || ' then case $12 ' else '' end
           || pg_catalog.format($sql$when %1$s then 
declare
  taken   bigint;
  settled bigint;
  first   bigint;
begin
  if not (current_setting('transaction_isolation') = 'read committed' and case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end) then
    return;
  end if;
  locked := pg_try_advisory_xact_lock(($1::bigint << 32) | ($2 & 4294967295));
  if not locked then
    select pg_current_snapshot()::text, statement_timestamp(), true, 0, false, true
      into seen, attempted_at, moved, "position", asked, is_done;
    return next;
    return;
  end if;

  select pg_current_snapshot()::text, statement_timestamp(), statement_timestamp() + $8 * interval '1 microsecond',
         $7 and f.lane_seq is not null, c.current_slot, coalesce(pg_sequence_last_value(%3$L::pg_catalog.regclass),
                case when has_sequence_privilege(%3$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%3$L::pg_catalog.regclass) end),
         exists (select from %2$s.requests where ctid >= '(0,0)'),
         coalesce($5[width_bucket(pg_snapshot_xmin(pg_current_snapshot())::text::bigint, $6)], 0),
         pg_sequence_last_value(%4$L::pg_catalog.regclass) = $9 and pg_sequence_last_value(%5$L::pg_catalog.regclass) = $10
           and not exists (select from (select p.queue from %2$s.pauses p where p.until > statement_timestamp() and p.ctid >= '(0,0)'
  union all
 select q.queue::text collate "default" from %2$s.queue_limits q where q.ctid >= '(0,0)'
 offset 0) as p
                            where p.queue = '' or p.queue = (select l.queue from %2$s.queue_lanes l where l.lane_id = $2))
           and not ((select bool_or(h.database = current_database() and h.xid = h.xmin and h.table_oid = h.tableoid) or bool_and(h.database is null)
   from %2$s.schema_home h) is not true),
         f.lane_seq, f.lane_seq, f.job_id, f.run_lease, f.attempt, f.max_attempts, f.run_at, f.created_at,
         f.kind, f.args::text, f.payload::text
    into seen, attempted_at, deadline_at, bounded, claim_slot, "position", asked, settled, is_done,
         taken, lane_seq, job_id, run_lease, attempt, max_attempts, run_at, created_at, kind, args, payload
    from %2$s.claim_ring_state c
    left join (select waiting.*
                 from (select r.lane_seq
                         from %2$s.ready_entries%7$s r
                        where r.lane_id = $2 and r.lane_seq > $3
                        order by r.lane_seq
                        limit 1) as n
                cross join lateral (
                  select greatest($3, max(e.spent_to)) as position, range_agg(e.range) as positions
                    from (select e.spent_to, unnest(e.ranges) as range
                            from %2$s.ready_claim_attempt_batches%7$s e
                           where e.lane_id = $2 and e.last_seq >= n.lane_seq) as e) as spent
                cross join lateral (
                  select r.*
                    from %2$s.ready_entries%7$s r
                   where r.lane_id = $2 and r.lane_seq > spent.position and spent.positions @> r.lane_seq is not true
                   order by r.lane_seq
                   limit 1) as waiting) as f on true;

  if is_done and taken <= settled and not $4 then
    is_done := false;
  elsif is_done and taken <> "position" and not $7 then
    perform from %2$s.ready_entries%7$s r where r.lane_id = $2 and r.lane_seq > taken order by r.lane_seq limit 1;
    is_done := not found;
  end if;

  if is_done and taken is not null then
    first := case when taken <= settled then $3 + 1 else taken end;
    insert into %2$s.ready_claim_attempt_batches%7$s as e
           (ready_slot, ready_generation, lane_id, first_seq, last_seq, n, batch_id, spent_at, spent_to, ranges)
    values (%1$s, $9 / 1024, $2, first, taken, 1, (nextval(%6$L::pg_catalog.regclass) + 4095) / 4096 * 4096, attempted_at,
            case when bounded then least(taken, settled) else settled end, int8multirange(int8range(first, taken, '[]')))
    returning array[e.batch_id], pg_current_xact_id()::text::bigint into batch_ids, xid;
    insert into %2$s.lease_claim_batches as b
           (claim_slot, batch_id, ready_slot, ready_generation, lane_id, claimed_at, deadline_at, n,
            lane_seqs, job_ids, run_leases, attempts, worker_id)
    values (claim_slot, batch_ids[1], %1$s, $9 / 1024, $2, attempted_at, deadline_at, 1, array[taken],
            case when job_id <> taken then array[job_id] end, array[run_lease + 1], array[(attempt + 1)::smallint], $11)
    returning b.run_leases[1], b.attempts[1] into run_lease, attempt;
    if current_setting('synchronous_commit') = 'off' then
      perform set_config('synchronous_commit', 'local', true);
    end if;
  elsif taken is not null then
    select null, null into args, payload;
  end if;
  return next;
end;
$sql$, variadic s.slot::text || names || ('_' || s.slot))
           || case when s.slot % 4 = 3 or s.slot = 15 then 'end case; ' else '' end, '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, 15) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.claim_single(int, bigint, bigint, boolean, bigint[], bigint[], boolean, bigint, bigint, bigint, bigint, int)
    returns table (seen text, attempted_at timestamptz, deadline_at timestamptz, bounded boolean, moved boolean, claim_slot int,
      batch_ids bigint[], part int, lane_seq bigint, job_id bigint, run_lease bigint, attempt smallint, max_attempts smallint,
      run_at timestamptz, created_at timestamptz, traits int, kind text, args text, payload text,
      is_done boolean, locked boolean, asked boolean, "position" bigint, xid bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CompleteSingle.sql
  select 'case $8 / 4 ' || pg_catalog.string_agg(case s.slot % 4 when 0 then 'when ' || s.slot / 4 || ' then case $8 ' else '' end
           || pg_catalog.format($sql$when %1$s then 
declare
  p record;
begin
  if not (current_setting('transaction_isolation') = 'read committed') then
    return;
  end if;
  if pg_try_advisory_xact_lock($1, $2) then
    select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$4] as lane_seq,
           coalesce(b.attempts[$4], b.attempts[1]) as attempt
      into p
      from %2$s.lease_claim_batches_%1$s b
     where b.batch_id = $3 and $5 = coalesce(b.job_ids[$4], b.lane_seqs[$4])
       and $6 = coalesce(b.run_leases[$4], b.run_leases[1]) and b.claimed_at = coalesce($7, b.claimed_at)
       and not exists (select from %2$s.lease_claim_closure_batches_%1$s c
                        where c.batch_id = $3 and c.receipts @> $3 + $4 - 1)
       and not exists (select from %2$s.lease_claim_closures_%1$s c
                        where c.claim_slot = %1$s and c.batch_id = $3 and c.receipt_id = $3 + $4 - 1)
       and not exists (select from %2$s.attempt_state s where s.job_id = $5 and s.run_lease = $6);
    if found then
      insert into %2$s.receipt_completion_batches
             (ready_slot, ready_generation, lane_id, claim_slot, completed_count, finalized_at, first_seq,
              last_seq, lane_seqs, job_ids, run_leases, attempts, attempted_at)
      values (p.ready_slot, p.ready_generation, p.lane_id, %1$s, 1, statement_timestamp(), p.lane_seq,
              p.lane_seq, array[p.lane_seq], case when $5 <> p.lane_seq then array[$5] end,
              array[$6], array[p.attempt], array[p.claimed_at]);
      insert into %2$s.lease_claim_closure_batches_%1$s (claim_slot, batch_id, ready_slot, ready_generation, n, receipts)
      values (%1$s, $3, p.ready_slot, p.ready_generation, 1, int8multirange(int8range($3 + $4 - 1, $3 + $4)));
      is_done := true;
    end if;
  end if;
  return next;
end;
$sql$, variadic s.slot::text || names || ('_' || s.slot))
           || case when s.slot % 4 = 3 or s.slot = 7 then 'end case; ' else '' end, '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, 7) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.complete_single(int, int, bigint, int, bigint, bigint, timestamptz, int)
    returns table (is_done boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ResultSingle.sql
  body := pg_catalog.format($sql$return query
select case when s.is_done then (select %2$s.store_terms(array[$5::bigint], array[$8::int], array[$3::bigint + $4::int - 1])
   from (select %2$s.settle_jobs(array[$5], array[$6::bigint], array['completed'], array[$9::jsonb]) offset 0) as settled) end as is_done
  from %2$s.complete_single($1, $2, $3, $4, $5, $6, $7, $8) as s;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.result_single(int, int, bigint, int, bigint, bigint, timestamptz, int, jsonb)
    returns table (is_done boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- RetrySingle.sql
  select 'case $11 / 4 ' || pg_catalog.string_agg(case s.slot % 4 when 0 then 'when ' || s.slot / 4 || ' then case $11 ' else '' end
           || pg_catalog.format($sql$when %1$s then 
declare
  p record;
begin
  if not (current_setting('transaction_isolation') = 'read committed') then
    return;
  end if;
  if pg_try_advisory_xact_lock($1, $2) then
    select b.ready_slot, b.ready_generation, b.lane_id, b.claimed_at, b.lane_seqs[$4] as lane_seq,
           coalesce(b.attempts[$4], b.attempts[1]) as attempt
      into p
      from %2$s.lease_claim_batches_%1$s b
     where b.batch_id = $3 and $5 = coalesce(b.job_ids[$4], b.lane_seqs[$4])
       and $6 = coalesce(b.run_leases[$4], b.run_leases[1]) and b.claimed_at = coalesce($7, b.claimed_at)
       and not exists (select from %2$s.lease_claim_closure_batches_%1$s c
                        where c.batch_id = $3 and c.receipts @> $3 + $4 - 1)
       and not exists (select from %2$s.lease_claim_closures_%1$s c
                        where c.claim_slot = %1$s and c.batch_id = $3 and c.receipt_id = $3 + $4 - 1)
       and not exists (select from %2$s.attempt_state s where s.job_id = $5 and s.run_lease = $6);
    if found then
      with clock as materialized (
  select r.instant, 9222424646399999999 - (extract(epoch from r.instant) * 1000000)::bigint as room_us
    from (select clock_timestamp() as instant) as r
)
      insert into %2$s.deferred_jobs
             (job_id, lane_id, run_at, created_at, attempted_at, run_lease, attempt, max_attempts, state, kind,
              args, payload, unique_key, unique_states)
      select $5, p.lane_id, (clock.instant + interval '1.048576 s' * (least(span.us, clock.room_us) >> 20)
               + interval '0.000001 s' * (least(span.us, clock.room_us) & 1048575)), r.created_at, p.claimed_at, $6, p.attempt, r.max_attempts, 'retryable', r.kind,
             r.args, (case when r.payload is null then '{}' when jsonb_typeof(r.payload) = 'object' then r.payload
      else jsonb_build_object('payload', r.payload) end) || jsonb_build_object('errors', jsonb_path_query_array(
  case when jsonb_typeof(r.payload -> 'errors') = 'array' then r.payload -> 'errors' else '[]' end
  || jsonb_build_array(jsonb_build_object(
       'attempt', p.attempt, 'error', told.error, 'ms', floor(extract(epoch from clock.instant - p.claimed_at) * 1000),
       'at', to_char(clock.instant at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')) || coalesce(told.details, '{}')),
  'lax $[last - $"kept" + 1 to last]', jsonb_build_object('kept', $10::bigint))), r.unique_key, r.unique_states
        from %2$s.ready_entries r, clock, (select $9 as us) as span, (select $8 as error, null::jsonb as details) as told
       where r.ready_slot = p.ready_slot and r.ready_generation = p.ready_generation and r.lane_id = p.lane_id and r.lane_seq = p.lane_seq
         and not exists (select from %2$s.cancel_requests q where q.job_id = $5 and q.run_lease = $6);
    end if;
    if found then
      insert into %2$s.lease_claim_closures_%1$s (claim_slot, batch_id, receipt_id, ready_slot, ready_generation, closed_at)
      values (%1$s, $3, $3 + $4 - 1, p.ready_slot, p.ready_generation, statement_timestamp());
      is_done := true;
    end if;
  end if;
  return next;
end;
$sql$, variadic s.slot::text || names || ('_' || s.slot))
           || case when s.slot % 4 = 3 or s.slot = 7 then 'end case; ' else '' end, '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, 7) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.retry_single(int, int, bigint, int, bigint, bigint, timestamptz, text, bigint, bigint, int)
    returns table (is_done boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- PollOpen.sql
  select 'case $6 / 4 ' || pg_catalog.string_agg(case s.slot % 4 when 0 then 'when ' || s.slot / 4 || ' then case $6 ' else '' end
           || pg_catalog.format($sql$when %1$s then return query
select pg_current_snapshot()::text as seen,
       array(select l.lane_id
               from unnest($1::bigint[], $2::bigint[]) as l (lane_id, floor)
              cross join lateral (
                select r.lane_seq
                  from %2$s.ready_entries%7$s r
                 where r.lane_id = l.lane_id and r.lane_seq > l.floor
                 order by r.lane_seq
                 limit 1) as f
              cross join lateral (
                select greatest(f.lane_seq - 1, max(e.spent_to)) as position, range_agg(e.range) as positions
                  from (select e.spent_to, unnest(e.ranges) as range
                          from %2$s.ready_claim_attempt_batches%7$s e
                         where e.lane_id = l.lane_id and e.last_seq >= f.lane_seq) as e) as spent
              cross join lateral (
                select from %2$s.ready_entries%7$s r
                 where r.lane_id = l.lane_id and r.lane_seq > spent.position and spent.positions @> r.lane_seq is not true
                 order by r.lane_seq
                 limit 1) as waiting
              where l.lane_id <> all (s.paused)
              order by l.lane_id) as holding,
       s.paused, s.position, (s.segment %% 1024)::int as slot, s.segment / 1024 as generation, s.strays,
       case when s.position < $5::bigint and s.segment = $3::bigint and s.strays = $4::bigint then null
            when set_config('synchronous_commit', 'off', true) is not null then pg_current_xact_id()::text::bigint end as xid
  from (select coalesce(pg_sequence_last_value(%3$L::pg_catalog.regclass),
                case when has_sequence_privilege(%3$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%3$L::pg_catalog.regclass) end) as position,
               coalesce(pg_sequence_last_value(%4$L::pg_catalog.regclass),
                        case when has_sequence_privilege(%4$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%4$L::pg_catalog.regclass) end) as segment,
               coalesce(pg_sequence_last_value(%5$L::pg_catalog.regclass),
                        case when has_sequence_privilege(%5$L::pg_catalog.regclass, 'select, usage') then 0 else currval(%5$L::pg_catalog.regclass) end) as strays,
               array(select distinct l.lane_id
                       from (select p.queue from %2$s.pauses p where p.until > statement_timestamp() and p.ctid >= '(0,0)'
  union all
 select q.queue::text collate "default" from %2$s.queue_limits q where q.ctid >= '(0,0)'
 offset 0) as p
                      cross join lateral (select l.lane_id from %2$s.queue_lanes l
                                           where p.queue in ('', l.queue) and l.lane_id = any ($1::bigint[])
                                          offset 0) as l
                      order by l.lane_id) as paused
        offset 0) as s
 where current_setting('transaction_isolation') = 'read committed' and case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end;
$sql$, variadic s.slot::text || names || ('_' || s.slot))
           || case when s.slot % 4 = 3 or s.slot = 15 then 'end case; ' else '' end, '' order by s.slot) || 'end case;'
    into body from pg_catalog.generate_series(0, 15) as s (slot);
  execute pg_catalog.format($sql$
    create or replace function %s.poll_open(bigint[], bigint[], bigint, bigint, bigint, int)
    returns table (seen text, holding bigint[], paused bigint[], "position" bigint, slot int, generation bigint, strays bigint, xid bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckDue.sql
  body := pg_catalog.format($sql$return query
select now() as now,
       (select run_at from %2$s.deferred_jobs where run_at < '10000-01-01 00:00:00+00'::timestamptz order by run_at limit 1) as due,
       exists (select from %2$s.requests) or exists (select from %2$s.wake_ups)
         or coalesce((select check_at from %2$s.promises where check_at is not null order by check_at limit 1) <= now(), false) as asked
 where current_setting('transaction_isolation') = 'read committed' and (select case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.check_due()
    returns table (now timestamptz, due timestamptz, asked boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckWork.sql
  body := pg_catalog.format($sql$return query
select now() as now,
       (select d.run_at from %2$s.deferred_jobs d
         where d.run_at between coalesce($1::timestamptz, '-infinity') and (select now() + $2::bigint * interval '1 microsecond')
         order by d.run_at limit 1) as due,
       exists (select from %2$s.requests) as requests,
       case when $3::boolean then exists (select from %2$s.wake_ups)
            else exists (select from %2$s.watches w where w.ctid >= '(0,0)')
                 and exists (select from %2$s.wake_ups u
                              where u.ctid >= '(0,0)'
                                and (exists (select from %2$s.watches w where w.on_job = any (u.job_ids) offset 0)
                                     or exists (select from %2$s.watches w where w.other_jobs && u.job_ids offset 0)))
       end as wake_ups,
       $3 and (select p.check_at from %2$s.promises p where p.check_at <= now() order by p.check_at limit 1) is not null as reviews
 where current_setting('transaction_isolation') = 'read committed' and (select case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.check_work(timestamptz, bigint, boolean)
    returns table (now timestamptz, due timestamptz, requests boolean, wake_ups boolean, reviews boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- PromoteFrom.sql
  body := pg_catalog.format($sql$return query
with due as materialized (
  delete from %2$s.deferred_jobs d
   where d.ctid = any (array(
           select c.ctid
             from %2$s.deferred_jobs c
            where c.run_at between $1::timestamptz and (select now())
              and (select true
                     from %2$s.deferred_jobs b
                    where b.run_at between $1 and (select now())
                    order by b.run_at, b.job_id
                   offset $2::bigint
                    limit 1) is null
            order by c.run_at, c.job_id
              for update skip locked))
  returning d.*
),
promoted as (
  insert into %2$s.ready_entries
         (ready_slot, ready_generation, lane_id, moved_job_id, run_lease, attempt, max_attempts, run_at,
          created_at, kind, args, payload, unique_key, unique_states)
  select (select current_slot from %2$s.queue_ring_state),
         (select generation from %2$s.queue_ring_state),
         d.lane_id, d.job_id, d.run_lease, d.attempt, d.max_attempts, d.run_at, d.created_at, d.kind, d.args,
         d.payload, d.unique_key, d.unique_states
    from due d
   order by d.run_at, d.job_id
  returning job_id, lane_id, lane_seq
)
select job_id, lane_id from promoted order by lane_seq;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.promote_from(timestamptz, bigint)
    returns table (job_id bigint, lane_id bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms' set enable_bitmapscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckWatches.sql
  body := pg_catalog.format($sql$return query
select exists (select from %2$s.watches w where w.on_job = any ($1::bigint[]) and w.on_name = '') as is_watched,
       exists (select from %2$s.watches w where w.other_jobs && $1) as is_among_others
 where current_setting('transaction_isolation') = 'read committed' and (select case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.check_watches(bigint[])
    returns table (is_watched boolean, is_among_others boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckRescues.sql
  body := pg_catalog.format($sql$return query
select exists (select from %2$s.workers w
                where w.ctid >= '(0,0)'
                  and w.beat_at not between clock_timestamp() - interval '0.000001 s' * $1::bigint and clock_timestamp())
       or exists (select from %2$s.cancel_requests c where c.ctid >= '(0,0)' and c.force_at <= statement_timestamp())
       or exists (select from %2$s.lease_claim_batches b where b.deadline_at between '-infinity' and statement_timestamp())
       or exists (select from %2$s.lease_claims c where c.deadline_at between '-infinity' and statement_timestamp())
         as may_be_due
 where current_setting('transaction_isolation') = 'read committed' and (select case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.check_rescues(bigint)
    returns table (may_be_due boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckRings.sql
  body := pg_catalog.format($sql$return query
with rings (place, slot, version, tables) as materialized (
  select 1, current_slot, xmin, array['ready_entries', 'ready_tombstones', 'ready_claim_attempt_batches', 'receipt_completion_batches',
                                      'receipt_completion_tombstones', 'done_entries', 'queue_terminal_count_deltas']
    from %2$s.queue_ring_state
   union all
  select 2, current_slot, xmin, array['leases'] from %2$s.lease_ring_state
   union all
  select 3, current_slot, xmin, array['lease_claim_batches', 'lease_claims', 'lease_claim_closure_batches', 'lease_claim_closures']
    from %2$s.claim_ring_state
   union all
  select 4, current_slot, xmin, array['done_entries', 'queue_terminal_count_deltas'] from %2$s.dead_letter_ring_state
)
select statement_timestamp() as now,
       hashtextextended(array(select r.version from rings r
                               union all select xmin from %2$s.queue_ring_slots
                               union all select xmin from %2$s.lease_ring_slots
                               union all select xmin from %2$s.claim_ring_slots
                               union all select xmin from %2$s.dead_letter_ring_slots
                               union all select xmin from %2$s.retentions
                               union all select xmin from %2$s.completed_retention)::text, 0) as digest,
       array(select (select sum(pg_total_relation_size(format('%%I.%%I', (pg_catalog.parse_ident(%2$L))[1], t.name || '_' || r.slot)::regclass))::bigint
                       from unnest(r.tables) as t (name))
               from rings r
              order by r.place) as open_bytes
 where current_setting('transaction_isolation') = 'read committed' and (select case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.check_rings()
    returns table (now timestamptz, digest bigint, open_bytes bigint[])
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan
    set max_parallel_workers_per_gather = 0 set lock_timeout = '500ms'
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- TryLane.sql
  body := pg_catalog.format($sql$return query
select set_config('lock_timeout', '500ms', true),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
       set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
       set_config('awa.lane',
                  case when pg_try_advisory_xact_lock(($2::bigint << 32) | ($1::bigint & 4294967295))
                       then $1::bigint::text else '' end, true) <> '' as locked;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_try_lane(bigint, int)
    returns table (lock_timeout text, durable text, plans text, scans text, locked boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- LockLane.sql
  body := pg_catalog.format($sql$
perform set_config('lock_timeout', '1s', true),
       pg_advisory_xact_lock(($2::bigint << 32) | ($1::bigint & 4294967295)),
       set_config('lock_timeout', '500ms', true),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
       set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
       set_config('awa.lane', $1::bigint::text, true);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_lock_lane(bigint, int)
    returns table (nothing boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- LockLanes.sql
  body := pg_catalog.format($sql$return query
with locked as materialized (
  select l.*, set_config('lock_timeout', '1s', true) as waits,
         pg_advisory_xact_lock(($2::bigint << 32) | (l.lane_id & 4294967295))::text as lock,
         set_config('lock_timeout', '500ms', true) as later_waits
    from (select l.* from %2$s.queue_lanes l where l.queue = $1 order by l.lane_id offset 0) as l
)
select l.lane_id, l.priority, l.enqueue_shard
  from locked l
 where (select concat(case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end,
                      set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
                      set_config('enable_bitmapscan', 'off', true), set_config('work_mem', '16MB', true))) is not null
 order by l.priority, l.enqueue_shard;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_lock_lanes(text, int)
    returns table (lane_id bigint, priority smallint, enqueue_shard smallint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- Fence.sql
  body := pg_catalog.format($sql$
perform set_config('lock_timeout', '1s', true),
       (select count(pg_advisory_xact_lock($2, f.key)) from unnest($1::int[]) as f (key)),
       set_config('lock_timeout', '500ms', true), set_config('plan_cache_mode', 'force_generic_plan', true),
       set_config('enable_seqscan', 'off', true), set_config('awa.fenced', 'on', true);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_fence(int[], int)
    returns table (nothing boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- FenceClaims.sql
  body := pg_catalog.format($sql$
perform set_config('lock_timeout', '1s', true),
       (select count(pg_advisory_xact_lock($3, f.key)) from unnest($1::int[]) as f (key)),
       set_config('lock_timeout', '500ms', true), set_config('plan_cache_mode', 'force_generic_plan', true),
       set_config('enable_seqscan', 'off', true), set_config('awa.fenced', 'on', true),
       set_config('awa.claims', $2::text, true);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_fence_claims(int[], text, int)
    returns table (nothing boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- HoldAttempt.sql
  body := pg_catalog.format($sql$
perform set_config('lock_timeout', '2s', true), set_config('awa.fenced', 'on', true),
       pg_advisory_xact_lock_shared($3, $1::int), pg_advisory_xact_lock($3 # 1, $2::int),
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_hold_attempt(int, int, int)
    returns table (nothing boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- WaitBriefly.sql
  body := pg_catalog.format($sql$return query
select set_config('lock_timeout', '500ms', true) is not null
       and set_config('plan_cache_mode', 'force_generic_plan', true) is not null
       and set_config('enable_seqscan', 'off', true) is not null as exact;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_wait_briefly()
    returns table (exact boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- CheckWritable.sql
  body := pg_catalog.format($sql$
perform where not case current_setting('transaction_read_only') when 'off' then true else nextval(%3$L::pg_catalog.regclass) is null end;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_check_writable()
    returns table (nothing boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadOwnXid.sql
  body := pg_catalog.format($sql$return query
select pg_catalog.pg_current_xact_id_if_assigned()::text::bigint as xid;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_own_xid()
    returns table (xid bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadHistory.sql
  body := pg_catalog.format($sql$return query
select %2$s.history_id($1::boolean) as history;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_history(boolean)
    returns table (history bigint)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- LeaveProgress.sql
  body := pg_catalog.format($sql$return query
select set_config('awa.progress', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, l.value)::text, ''), true) is not null as exact
  from (select a.job_id, a.run_lease,
               case when a.value is not null then a.value::jsonb
                    when (select exists (select from %2$s.attempt_progress where ctid >= '(0,0)'))
                    then (select p.value from %2$s.attempt_progress p
                           where p.job_id = a.job_id and p.run_lease = a.run_lease) end as value
          from unnest($1::bigint[], $2::bigint[], $3::text[]) as a (job_id, run_lease, value)) as l
 where l.value is not null;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_leave_progress(bigint[], bigint[], text[])
    returns table (exact boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_custom_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- LeaveLogs.sql
  body := pg_catalog.format($sql$return query
select set_config('awa.logs', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, jsonb_build_object('logs', l.logs::jsonb))::text, ''),
                  true) is not null as exact
  from unnest($1::bigint[], $2::bigint[], $3::text[]) as l (job_id, run_lease, logs);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_leave_logs(bigint[], bigint[], text[])
    returns table (exact boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- LeaveDetails.sql
  body := pg_catalog.format($sql$return query
select set_config('awa.details', coalesce(jsonb_object_agg(l.job_id || ':' || l.run_lease, jsonb_build_object('detail', l.detail))::text, ''),
                  true) is not null as exact
  from unnest($1::bigint[], $2::bigint[], $3::text[]) as l (job_id, run_lease, detail);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_leave_details(bigint[], bigint[], text[])
    returns table (exact boolean)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- WritePromise.sql
  body := pg_catalog.format($sql$return query
select %2$s.write_promise($1, $2, $3, $4, $5, $6, $7, $8, $9) as outcome, $9::text as awaited
 where pg_catalog.current_setting('awa.fenced', true) = 'on';
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_write_promise(int, bigint, timestamptz, bigint, text, text, jsonb, bigint, text)
    returns table (outcome text, awaited text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- WriteSteps.sql
  body := pg_catalog.format($sql$return query
with locked as materialized (
  select s.*
    from unnest($1::int[], $2::int[], $7::bigint[], $8::text[], $9::jsonb[]) with ordinality as s (fence, attempt, job, name, value, place)
   where current_setting('transaction_isolation') = 'read committed'
     and pg_try_advisory_xact_lock_shared($10, s.fence) and pg_try_advisory_xact_lock($10 # 1, s.attempt)
),
stored as (
  insert into %2$s.promises (job_id, name, kind, outcome, value, settled_at)
  select s.job, s.name, 'step', 'completed', s.value, clock_timestamp()
    from locked s
   where (select %2$s.are_open($3::int[], $4::bigint[], $5::bigint[], $6::timestamptz[]) from (select count(*) from locked offset 0) as l
           where l.count > 0)[s.place]
      on conflict do nothing
  returning *
)
select p.job_id, p.name, p.kind, replace(p.secret::text, '-', '') as secret, p.outcome, p.value, p.deadline, clock_timestamp() as now,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end
  from stored p
 order by p.job_id, p.name;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_write_steps(int[], int[], int[], bigint[], bigint[], timestamptz[], bigint[], text[], jsonb[], int)
    returns table (job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz, durable text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadJournal.sql
  body := pg_catalog.format($sql$return query
select p.job_id, p.name, p.kind, replace(p.secret::text, '-', '') as secret, p.outcome, p.value, p.deadline, clock_timestamp() as now, p.settled_at
  from (select p.job_id, p.name, p.kind, p.secret, p.value, p.deadline, p.settled_at,
               coalesce(p.outcome, case when p.secret is not null then p.earlier_outcome end) as outcome
          from %2$s.promises p where p.job_id = $1) as p
 order by p.name;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_journal(bigint)
    returns table (job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz, settled_at timestamptz)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_custom_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReadJournal.sql
  body := pg_catalog.format($sql$return query
select p.job_id, p.name, p.kind, replace(p.secret::text, '-', '') as secret, p.outcome, p.value, p.deadline, clock_timestamp() as now from %2$s.promises p where p.job_id = $1 and p.name = $2;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_journal_entry(bigint, text)
    returns table (job_id bigint, name text, kind text, secret text, outcome text, value jsonb, deadline timestamptz, now timestamptz)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_custom_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- AwaitProducers.sql
  body := pg_catalog.format($sql$return query
select %2$s.await_producers($1::bytea, $2::bigint, $3::bigint)::text as awaited;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_await_producers(bytea, bigint, bigint)
    returns table (awaited text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- FindLostClaims.sql
  body := pg_catalog.format($sql$return query
select distinct a.batch_id, a.claimed_at
  from unnest($1::bigint[], $2::timestamptz[]) as a (batch_id, claimed_at)
 where not exists (select from %2$s.lease_claim_batches b
                    where b.batch_id = a.batch_id and b.claimed_at = a.claimed_at
                   offset 0)
   and (a.batch_id, a.claimed_at)
       not in (select c.receipt_id - c.receipt_id %% 4096, c.claimed_at from %2$s.lease_claims c where c.ctid >= '(0,0)')
 order by a.batch_id, a.claimed_at;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_lost_claims(bigint[], timestamptz[])
    returns table (batch_id bigint, claimed_at timestamptz)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off set plan_cache_mode = force_custom_plan
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- TakeTurn.sql
  body := pg_catalog.format($sql$return query
select t.taken, t.newest,
       case current_setting('synchronous_commit') when 'off' then set_config('synchronous_commit', 'local', true) end as durable
  from %2$s.take_turn($1::bytea, $2::bigint, $3::int, $4::bigint, $5::boolean, $6::bigint) as t;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_take_turn(bytea, bigint, int, bigint, boolean, bigint)
    returns table (taken boolean, newest bigint, durable text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ReserveRate.sql
  body := pg_catalog.format($sql$return query
select r.outcome, r.wait_us, r.burst, set_config('synchronous_commit', 'off', true) as asynchronous
  from %2$s.reserve_rate($1::text, $2::bigint, $3::bigint) as r;
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_reserve_rate(text, bigint, bigint)
    returns table (outcome text, wait_us bigint, burst int, asynchronous text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ListIdleGroups.sql
  body := pg_catalog.format($sql$return query
select g.group_name
  from %2$s.flow_groups g
 where g.queue = $1 and g.expires between $2::bigint and $3::bigint
 order by g.expires
 limit (select $4::bigint);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_idle_groups(text, bigint, bigint, bigint)
    returns table (group_name text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');

  -- ListOrders.sql
  body := pg_catalog.format($sql$return query
select o.group_name, o.order_name
  from %2$s.flow_orders o
 where o.queue = $1 and (o.group_name, o.order_name) >= ($2, $3)
 order by o.group_name, o.order_name
 limit (select $4::bigint);
$sql$, variadic ''::text || names || ''::text);
  execute pg_catalog.format($sql$
    create or replace function %s.chained_order_keys(text, text, text, bigint)
    returns table (group_name text, order_name text)
    language plpgsql volatile set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
    as %L$sql$, schema, E'#variable_conflict use_column\nbegin\n' || body || E'\nend');
end
{quote};
