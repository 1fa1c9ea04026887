-- Generated from sqlgen/sql/workflow/RestoreDependants.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    with pruned as materialized (
      select p.job_id, p.settled_at
        from {schema}.promises p
       where p.job_id = any ($1::bigint[]) and p.name = ''
         and (p.body is not null or p.kept_body is not null)
         and (coalesce(p.body, p.kept_body) -> 'payload' ->> 'tracked' <> 'after'
              or exists (select from {schema}.needs n where n.job_id = p.job_id and n.gates offset 0))
         and (p.kept_body -> 'has_steps' is distinct from 'true'
              or exists (select from {schema}.promises s where s.job_id = p.job_id and s.name > '' offset 0))
         and not exists (select from {schema}.done_entries d where d.job_id = p.job_id and d.state in ('failed', 'cancelled') offset 0)
    ),
    restored as (
      update {schema}.promises p set settled_at = clock_timestamp()
        from pruned g
       where p.job_id = g.job_id and p.name = '' and (p.body is not null or p.kept_body is not null) and p.settled_at = g.settled_at
      returning p.job_id, p.run_lease, p.outcome, coalesce(p.body, p.kept_body) as body, p.enqueued_at
    ),
    written as (
      insert into {schema}.done_entries
             (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
              finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
      select r.current_slot, 0, b.max_attempts, r.generation, b.lane_id, nextval({position_seq}), j.job_id, j.run_lease,
             statement_timestamp(), statement_timestamp(), j.enqueued_at, j.outcome, b.kind, j.body -> 'args', j.body -> 'payload',
             decode(b.unique_key, 'hex'), b.unique_states
        from (select * from restored order by job_id) as j
       cross join jsonb_to_record(j.body) as b (lane_id bigint, max_attempts smallint, kind text, unique_key text, unique_states bigint)
        left join {schema}.queue_ring_state r on true
      returning ready_slot, ready_generation, lane_id, job_id, state
    ),
    appended as (
      insert into {schema}.queue_terminal_count_deltas
             (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
      select d.ready_slot, ((d.job_id % 8 + 8) % 8)::smallint, d.ready_generation, d.lane_id, 1, d.state from written d
    )
    select job_id, lane_id from written order by job_id
