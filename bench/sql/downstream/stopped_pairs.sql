-- Generates the rows of {jobs} failed jobs in the lane {lane} of a new installation, each with a dependant that it has stopped.
-- Running them would take far longer than the measurement. Parents have odd ids, so the selected ids form no ranges.
-- The triggers would settle each job singly.
set local session_replication_role = replica;

insert into awa.done_entries
       (ready_slot, ready_generation, lane_id, lane_seq, job_id, attempt, run_lease, max_attempts, finalized_at, run_at, created_at,
        state, kind, args, payload)
select s.current_slot, s.generation, {lane}, id, id, id % 2, id % 2, 1, now(), now(), now(),
       case id % 2 when 1 then 'failed' else 'cancelled' end, case id % 2 when 1 then 'parent' else 'dependant' end, '{}',
       case id % 2 when 1 then '{"tracked": true, "errors": [{"at": "2026-01-01T00:00:00Z", "attempt": 1, "error": "it broke"}]}'::jsonb
            else format('{"tracked": "after", "errors": [{"at": "2026-01-01T00:00:00Z", "attempt": 0,
                          "error": "it depends on job %s, which is failed"}]}', id - 1)::jsonb end
  from awa.queue_ring_state s
 cross join generate_series(1, 2 * {jobs}::bigint) as id;
select setval('awa.position_seq', 2 * {jobs}::bigint);

insert into awa.promises (job_id, name, kind, secret, run_lease, outcome, value, enqueued_at, settled_at, check_at, body)
select d.job_id, '', 'job', (select gen_random_uuid()), d.run_lease, d.state, d.payload #> '{errors,-1,error}',
       case d.state when 'cancelled' then now() end, now(),
       now() + interval '7 days', case d.state when 'cancelled' then b.body end
  from awa.done_entries d
 cross join lateral (select '{"lane_id": {lane}, "max_attempts": 1, "args": {}, "unique_key": null, "unique_states": null, "has_steps": false}'
                            || jsonb_build_object('kind', d.kind, 'payload', d.payload) as body) as b;

insert into awa.needs (job_id, on_job, gates) select id, id - 1, true from generate_series(2, 2 * {jobs}::bigint, 2) as id;

insert into awa.queue_terminal_count_deltas (ready_slot, ready_generation, lane_id, state, counter_bucket, delta)
select d.ready_slot, d.ready_generation, d.lane_id, d.state, ((d.job_id % 8 + 8) % 8)::smallint, count(*)
  from awa.done_entries d
 group by 1, 2, 3, 4, 5;

analyze awa.done_entries, awa.promises, awa.needs;
