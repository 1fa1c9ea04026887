-- {role_comment} may declare queues, enqueue, claim jobs and end their attempts, and cancel, retry and discard jobs.
grant insert, update on {schema}.queues, {schema}.queue_lanes to {role};
grant execute on function {schema}.declare_queue(text, int), {schema}.remove_queue(text) to {role};
grant execute on function {schema}.set_schedule(text, text, jsonb, text, int, boolean), {schema}.remove_schedule(text) to {role};
grant insert on {schema}.deferred_jobs to {role};
grant delete on {schema}.deferred_jobs to {role};
grant insert, delete on {schema}.open_retries to {role};
grant insert, update, delete on {schema}.attempt_state to {role};
grant insert, update, delete
  on {schema}.workers, {schema}.pauses, {schema}.cancel_requests, {schema}.attempt_progress, {schema}.job_keys,
     {schema}.dead_letter_queues, {schema}.schedules, {schema}.requests, {schema}.request_outcomes,
     {schema}.time_reports, {schema}.retentions, {schema}.completed_retention, {schema}.removed_queues,
     {schema}.activity_samples to {role};
grant insert on {schema}.schema_home to {role};
grant execute on function {schema}.claim_error(smallint, bigint, jsonb, jsonb), {schema}.concat(anycompatiblearray) to {role};
grant execute on function {schema}.activate(), {schema}.deactivate(), {schema}.activation_blockers(),
  {schema}.older_protocol(), {schema}.set_notifications(boolean) to {role};
grant execute on function {schema}.cancel(bigint, interval), {schema}.retry(bigint), {schema}.delete_finished(bigint),
  {schema}.erase(jsonb, interval), {schema}.jobs_to_erase(jsonb) to {role};
grant execute on function {schema}.scrub_jobs(bigint[], boolean, text[]), {schema}.erased_name(text),
  {schema}.scrub_promises(bigint[]), {schema}.scrub_ready_rows(bigint[]), {schema}.scrub_reports(text[]) to {role};
grant execute on function {schema}.key_holders(bytea[], text), {schema}.take_keys(bytea[], bigint),
  {schema}.lock_keys(bytea[], bigint, boolean), {schema}.lock_keys_for(bytea[], timestamptz[], bigint, boolean),
  {schema}.store_with_new_key(bigint, text, jsonb, smallint, jsonb, bytea, text, bigint, bigint),
  {schema}.await_producers(bytea, bigint, bigint), {schema}.history_id(boolean), {schema}.confirm_claim(bigint, timestamptz),
  {schema}.enqueue_with_key(bigint, text, jsonb, smallint, jsonb, timestamptz, bytea, text, bigint, boolean),
  {schema}.enqueue_unique(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], bytea[], text[], bigint[], bytea, bytea, bigint, bigint[], bigint, boolean),
  {schema}.hold_keys(bytea[], bigint[], bigint[], text[], bigint[]), {schema}.keep_token(bytea, bytea, bigint, bigint[]),
  {schema}.read_token(bytea), {schema}.retake_keys(bytea[]), {schema}.is_open(int, bigint), {schema}.is_due_after(bigint, timestamptz),
  {schema}.are_open(int[], bigint[], bigint[], timestamptz[]), {schema}.try_insert_keys(bytea[], bigint, text),
  {schema}.hold_newest_key(bytea, bigint, bigint), {schema}.noted_key_row(bytea),
  {schema}.take_turn(bytea, bigint, int, bigint, boolean, bigint) to {role};
grant execute on function
  {schema}.cached_poll(bigint[], text[], bigint[], int[], int[], bigint[], bigint[]),
  {schema}.cached_position(bigint),
  {schema}.cached_claim(bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, int),
  {schema}.cached_claim_open(bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, int),
  {schema}.cached_complete(bigint[], int[], int[], int[], bigint[], bigint[], int),
  {schema}.cached_complete_one(bigint, int, bigint, bigint, int),
  {schema}.halt_keys(bigint[], bigint[]), {schema}.store_terms(bigint[], int[], bigint[]), {schema}.put_terms(bigint, bigint, text, jsonb, jsonb),
  {schema}.cached_close(bigint[], int[], int[], int[], bigint[], bigint[], text[], text[], bigint[], bigint, bigint[], int) to {role};
grant insert, update, delete
  on {schema}.promises, {schema}.needs, {schema}.watches, {schema}.wake_ups, {schema}.failure_hooks to {role};
grant execute on function {schema}.track(jsonb, text[]), {schema}.batch(jsonb, jsonb), {schema}.cancel_batch(text, interval),
  {schema}.track_jobs(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], text[], text[], text, bytea, text, bigint, bigint),
  {schema}.signal(text, jsonb), {schema}.send_signal(text, jsonb), {schema}.promise_of(text),
  {schema}.find_promise(text), {schema}.lock_registration(bigint), {schema}.probe_promise(bigint, uuid), {schema}.signal_rejection(bigint),
  {schema}.read_job(jsonb, text), {schema}.track_documents(jsonb[], text[], text[], text),
  {schema}.signal_at(text, jsonb), {schema}.hold_address(bigint, text, text), {schema}.reopen_jobs(bigint[]),
  {schema}.settle_jobs(bigint[], bigint[], text[], jsonb[]),
  {schema}.write_promise(int, bigint, timestamptz, bigint, text, text, jsonb, bigint, text) to {role};
grant insert, update, delete on {schema}.messages to {role};
grant execute on function {schema}.send(text, jsonb, text), {schema}.send_by_token(text, jsonb, text),
  {schema}.deliver(text, text, text, jsonb), {schema}.deliver_message(text, text, text, jsonb), {schema}.deliver_signal(text, text, jsonb),
  {schema}.lock_address(text, boolean), {schema}.text_problem(text, text), {schema}.receive_message(bigint, text, text, bigint),
  {schema}.take_early_values(bigint, text, bigint), {schema}.delete_message(bigint, text, bigint) to {role};
grant insert, update, delete
  on {schema}.queue_limits, {schema}.declared_limits, {schema}.group_limits, {schema}.group_pauses, {schema}.halted_keys,
     {schema}.flow_queues, {schema}.flow_groups, {schema}.flow_orders, {schema}.flow_attempts to {role};
grant execute on function
  {schema}.append_group_pause(text, text, timestamptz), {schema}.check_limited(text, boolean, text),
  {schema}.checked_limit(text, int, int, interval, int), {schema}.has_other_order(text, text, text),
  {schema}.pause_group(text, text, interval), {schema}.remove_limits(text), {schema}.resume_group(text, text),
  {schema}.set_group_limit(text, text, int, int, interval, int),
  {schema}.set_limits(text, int, int, interval, int, text, int, int, interval, int, text),
  {schema}.cached_waiting(text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, int),
  {schema}.cached_arrivals(text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, boolean, int),
  {schema}.cached_heads(text, text[], text[], boolean[], boolean), {schema}.expect_parked(bigint, int),
  {schema}.cached_serve_parked(text, text[], smallint[], bigint[], bigint, timestamptz, timestamptz, bigint),
  {schema}.cached_orders(text, text[], text[], boolean[]),
  {schema}.cached_claim_in_place(int[], bigint[], bigint[], bigint, timestamptz, timestamptz, bigint, int),
  {schema}.cached_park(text, bigint, int[], bigint[], bigint[], text[], text[], smallint[], bigint[]),
  {schema}.cached_repark(bigint[], bigint[], text[], text[], smallint[], bigint[]),
  {schema}.cached_serve(text, text[], smallint[], bigint[], bigint[], bigint, bigint, timestamptz, timestamptz, bigint),
  {schema}.cached_store_flow(text, bigint, bigint, bigint, bigint, timestamptz, bigint, bigint, bigint, bigint, bigint, bigint, bigint, bigint, text, text, text, text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], text[], text[], text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], text[], text[], bigint, bigint[], bigint),
  {schema}.cached_poll_limited(bigint[], text[], bigint[], int[], int[], bigint[], bigint[], bigint),
  {schema}.claim_within_limit(text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, bigint, bigint[], bigint[], timestamptz[], boolean),
  {schema}.claim_single(int, bigint, bigint, boolean, bigint[], bigint[], boolean, bigint, bigint, bigint, bigint, int),
  {schema}.complete_single(int, int, bigint, int, bigint, bigint, timestamptz, int),
  {schema}.result_single(int, int, bigint, int, bigint, bigint, timestamptz, int, jsonb),
  {schema}.retry_single(int, int, bigint, int, bigint, bigint, timestamptz, text, bigint, bigint, int),
  {schema}.poll_open(bigint[], bigint[], bigint, bigint, bigint, int),
  {schema}.check_due(), {schema}.check_rescues(bigint), {schema}.check_rings(),
  {schema}.check_work(timestamptz, bigint, boolean), {schema}.promote_from(timestamptz, bigint), {schema}.check_watches(bigint[]),
  {schema}.chained_try_lane(bigint, int), {schema}.chained_lock_lane(bigint, int),
  {schema}.chained_lock_lanes(text, int), {schema}.chained_fence(int[], int),
  {schema}.chained_fence_claims(int[], text, int), {schema}.chained_hold_attempt(int, int, int),
  {schema}.chained_wait_briefly(), {schema}.chained_check_writable(),
  {schema}.chained_own_xid(), {schema}.chained_history(boolean),
  {schema}.chained_activate(), {schema}.chained_leave_progress(bigint[], bigint[], text[]),
  {schema}.chained_leave_logs(bigint[], bigint[], text[]), {schema}.chained_leave_details(bigint[], bigint[], text[]),
  {schema}.chained_write_promise(int, bigint, timestamptz, bigint, text, text, jsonb, bigint, text), {schema}.chained_write_steps(int[], int[], int[], bigint[], bigint[], timestamptz[], bigint[], text[], jsonb[], int),
  {schema}.chained_journal(bigint), {schema}.chained_journal_entry(bigint, text),
  {schema}.chained_await_producers(bytea, bigint, bigint), {schema}.chained_lost_claims(bigint[], timestamptz[]),
  {schema}.chained_idle_groups(text, bigint, bigint, bigint), {schema}.chained_order_keys(text, text, text, bigint),
  {schema}.chained_take_turn(bytea, bigint, int, bigint, boolean, bigint),
  {schema}.set_fairness(text, text), {schema}.allow_unordered(text, boolean),
  {schema}.halt_on_failure(text, boolean), {schema}.has_other_halts(text, text, text), {schema}.lock_order_key(text, text, text),
  {schema}.pause_key(text, text, text), {schema}.resume_key(text, text, text),
  {schema}.arg_path(text[]) to {role};
grant insert, update, delete on {schema}.named_rates, {schema}.rate_buckets to {role};
grant execute on function {schema}.set_rate(text, int, interval, int), {schema}.remove_rate(text),
  {schema}.take_rate(text, bigint, interval), {schema}.reserve_rate(text, bigint, bigint), {schema}.drain_bucket(text, int),
  {schema}.chained_reserve_rate(text, bigint, bigint) to {role};
grant usage on all sequences in schema {schema} to {role};
-- Rings of slots: a few statements name a slot's own table.
do {quote}
declare
  part record;
begin
  for part in
    select p.relid as name, t.may
      from (values ('ready_entries', 'insert'), ('ready_tombstones', 'insert'),
                   ('ready_claim_attempt_batches', 'insert'), ('done_entries', 'insert, delete'),
                   ('receipt_completion_batches', 'insert'), ('receipt_completion_tombstones', 'insert'),
                   ('queue_terminal_count_deltas', 'insert'), ('lease_claim_batches', 'insert'),
                   ('lease_claim_closure_batches', 'insert'), ('lease_claim_closures', 'insert'),
                   ('leases', 'insert, delete'))
           as t (ring, may)
     cross join lateral pg_catalog.pg_partition_tree(
       pg_catalog.to_regclass(pg_catalog.format('%I.%I', {schema_name}, t.ring))) as p
  loop
    execute pg_catalog.format('grant %s on %s to %I', part.may, part.name, {role_name});
  end loop;
end
{quote};
