-- Generated from sqlgen/sql/ring/ReadCounts.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    with lanes as materialized (
      select l.lane_id from {schema}.queue_lanes l where l.queue = $1
    ),
    filled as materialized (
      select s.slot
        from {schema}.queue_ring_slots s
       where s.slot >= 0 and s.slot < 1000000
         and (select true from {schema}.ready_entries r where r.ready_slot = s.slot and r.ctid >= '(0,0)' limit 1)
    ),
    floors as materialized (
      select l.lane_id, coalesce(max(e.spent_to), 0) as position
        from lanes l
       cross join {schema}.queue_ring_slots s
        left join lateral (
          select e.spent_to
            from {schema}.ready_claim_attempt_batches e
           where e.ready_slot = s.slot and e.lane_id = l.lane_id
           order by e.last_seq desc
           limit 8) as e on true
       where s.slot >= 0 and s.slot < 1000000
       group by l.lane_id
    ),
    spent as materialized (
      select f.slot as ready_slot, l.lane_id,
             coalesce(e.positions, '{}') + int8multirange(int8range(1, l.position + 1)) as positions
        from filled f
       cross join floors l
       cross join lateral (
         select range_agg(e.range) as positions
           from (select unnest(e.ranges) as range
                   from {schema}.ready_claim_attempt_batches e
                  where e.ready_slot = f.slot and e.lane_id = l.lane_id and e.last_seq > l.position
                 offset 0) as e) as e
    ),
    stretches as (
      select s.ready_slot, s.lane_id, lower(g) as lo, upper(g) as hi
        from spent s
       cross join lateral unnest(int8multirange(int8range(1, 9223372036854775807))
                                 - (select coalesce(range_agg(r), '{}')
                                      from unnest(s.positions) as r
                                     where upper(r) - lower(r) > 32)) as g
    ),
    available as materialized (
      select coalesce(sum(found.n), 0)::bigint as n
        from stretches s
        join spent p on p.ready_slot = s.ready_slot and p.lane_id = s.lane_id
       cross join lateral (
         select count(*) as n
           from {schema}.ready_entries r
          where r.ready_slot = s.ready_slot and r.lane_id = s.lane_id
            and r.lane_seq >= s.lo and r.lane_seq < s.hi
            and not p.positions @> r.lane_seq) as found
    ),
    summarized_slots as materialized (
      select s.slot, s.generation
        from {schema}.queue_ring_slots s
       where s.slot >= 0 and s.slot < 1000000 and s.state = 'sealed'
         and (select m.ready_generation from {schema}.completion_summaries m where m.ready_slot = s.slot order by m.lane_id limit 1)
             = s.generation
         and (select t.trusted from {schema}.terminal_count_trust t where t.ctid >= '(0,0)')
    ),
    pairs as (select s.slot, s.generation, l.lane_id from summarized_slots s cross join lanes l),
    summaries as materialized (
      select p.slot, p.lane_id, m.spent_to, m.evidence, m.completed, m.newest_at,
             coalesce(m.evidence, 0) = (select count(*)
                                          from (select from {schema}.ready_claim_attempt_batches e
                                                 where e.ready_slot = p.slot and e.lane_id = p.lane_id
                                                   and e.last_seq > coalesce(m.spent_to, 0)
                                                 order by e.last_seq
                                                 limit coalesce(m.evidence, 0) + 1) as e) as holds
        from pairs p
        left join lateral (select m.*
                             from {schema}.completion_summaries m
                            where m.ready_slot = p.slot and m.lane_id = p.lane_id and m.ready_generation = p.generation
                           offset 0) as m on true
    ),
    current_slots as materialized (
      select array(select slot from summarized_slots except select slot from summaries where not holds) as slots
    ),
    completions (slot, lane_id, n, newest_at) as not materialized (
      select m.slot, m.lane_id, m.completed, m.newest_at
        from summaries m
       where m.completed > 0 and m.slot = any ((select slots from current_slots)::int[])
       union all
      select s.slot, b.lane_id, b.completed_count, b.finalized_at
        from {schema}.queue_ring_slots s
       cross join lateral (select b.lane_id, b.completed_count, b.finalized_at
                             from {schema}.receipt_completion_batches b
                            where b.ready_slot = s.slot and b.ctid >= '(0,0)'
                           offset 0) as b
       where s.slot >= 0 and s.slot < 1000000 and s.slot <> all ((select slots from current_slots)::int[])
    ),
    compact as materialized (
      select coalesce(sum(c.n), 0) as n from completions c where c.lane_id in (select lane_id from lanes)
    ),
    hidden as materialized (
      select count(*) as n
        from {schema}.receipt_completion_tombstones t
       where t.ctid >= '(0,0)' and t.lane_id in (select lane_id from lanes)
    ),
    trust as materialized (
      select coalesce((select trusted from {schema}.terminal_count_trust where ctid >= '(0,0)'), false) as trusted, 0 as first_slot
    ),
    general as materialized (
      select coalesce(sum(n) filter (where state = 'completed'), 0)::bigint as completed,
             coalesce(sum(n) filter (where state = 'failed'), 0)::bigint as failed,
             coalesce(sum(n) filter (where state = 'cancelled'), 0)::bigint as cancelled
        from (select t.state, t.n
                from trust
               cross join lateral (
                 select t.state, count(*) as n
                   from {schema}.terminal_jobs t
                  where t.queue = $1 and not t.compact and not trust.trusted and t.ready_slot >= trust.first_slot
                  group by t.state) as t
               union all
              select d.state, d.delta
                from {schema}.queue_terminal_count_deltas d
               where d.ctid >= '(0,0)' and d.lane_id in (select lane_id from lanes) and (select trusted from trust)
               union all
              select c.state, c.count
                from {schema}.queue_terminal_live_counts c
               where c.ctid >= '(0,0)' and c.lane_id in (select lane_id from lanes) and (select trusted from trust)) as facts
    ),
    claims (batch_id, receipts) as materialized (
      select b.batch_id, int8range(b.batch_id, b.batch_id + b.n)
        from {schema}.lease_claim_batches b
       where b.ctid >= '(0,0)' and b.lane_id in (select lane_id from lanes)
       union all
      select c.receipt_id - c.receipt_id % 4096, int8range(c.receipt_id, c.receipt_id, '[]')
        from {schema}.lease_claims c
       where c.ctid >= '(0,0)' and c.lane_id in (select lane_id from lanes)
    ),
    closures (batch_id, receipts) as not materialized (
      select x.batch_id, x.receipts
        from {schema}.lease_claim_closure_batches x
       where x.ctid >= '(0,0)'
       union all
      select x.batch_id, int8multirange(int8range(x.receipt_id, x.receipt_id, '[]'))
        from {schema}.lease_claim_closures x
       where x.ctid >= '(0,0)'
    ),
    partly as materialized (
      select c.batch_id, c.receipts
        from claims c
        full join closures x on x.batch_id = c.batch_id and x.receipts @> c.receipts
       where x.batch_id is null
    ),
    open_receipts as materialized (
      select coalesce((select range_agg(p.receipts) from partly p), '{}')
           - coalesce((select range_agg(r)
                         from closures x
                         full join partly p on p.batch_id = x.batch_id and x.receipts && p.receipts
                        cross join lateral unnest(x.receipts) as r
                        where coalesce(p.batch_id = x.batch_id, false) and exists (select from partly)), '{}') as receipts
    ),
    waiting as materialized (
      select count(*) as n,
             coalesce(range_agg(int8range(l.receipt_id, l.receipt_id, '[]')), '{}') as receipts
        from {schema}.leases l
       where l.ctid >= '(0,0)' and l.lane_id in (select lane_id from lanes) and l.state = 'waiting_external'
    ),
    running as materialized (
      select coalesce(sum(upper(r) - lower(r)), 0)::bigint as n
        from unnest((select receipts from open_receipts) - (select receipts from waiting)) as r
    ),
    deferred as materialized (
      select count(*) filter (where d.state = 'scheduled' and d.flow_queue is null) as scheduled,
             count(d.flow_queue) as parked,
             count(*) filter (where d.state = 'retryable') as retryable,
             count(*) filter (where (d.state = 'scheduled' and (d.attempted_at is not null or d.run_at > '9999-12-31 00:00:00+00') and d.flow_queue is null
     and exists (select from {schema}.watches w where w.job_id = d.job_id and w.run_lease = d.run_lease offset 0))) as suspended
        from {schema}.deferred_jobs d
       where d.lane_id > 0 and d.lane_id = any (array(select lane_id from lanes))
    ),
    pruned as materialized (
      select coalesce(sum(r.pruned_completed_count), 0)::bigint as other,
             coalesce(sum(r.pruned_failed_count), 0)::bigint as failed
        from {schema}.queue_terminal_rollups r
       where r.lane_id in (select lane_id from lanes)
    )
    select available.n + deferred.parked as available, deferred.scheduled - deferred.suspended as scheduled, deferred.retryable,
           running.n as running, waiting.n + deferred.suspended as waiting_external,
           (compact.n - hidden.n + general.completed)::bigint as completed, general.failed, general.cancelled,
           pruned.other as pruned_other, pruned.failed as pruned_failed
      from {schema}.queues q
     cross join available
     cross join compact
     cross join hidden
     cross join general
     cross join running
     cross join waiting
     cross join deferred
     cross join pruned
     where q.queue = $1
