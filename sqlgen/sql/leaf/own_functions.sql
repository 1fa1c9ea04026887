-- Every function of the installation, by signature: the schema may hold the application's overloads.
--
-- Columns: function regprocedure, NULL if it is missing. signature text. implied_by text[]: a role with one of these table privileges
-- needs the function. for_public text: `never` if it would lend its owner's privileges; `always` if roles that an older program
-- grants later need it, whatever the database's default privileges are; otherwise `default`.
select pg_catalog.to_regprocedure(pg_catalog.format('%I.%s', {schema_name}, s.signature)) as function, s.signature, g.implied_by, g.for_public
  from (values
    (array[]::text[], 'never', array[
      'announce_row()', 'forget_body()', 'forget_summaries()', 'redirect_watches()', 'reject_older_heartbeat()', 'reject_older_flow()',
      'settle_ended_job()', 'tell_rotation()']),
    (array['select ready_entries'], 'default', array['counts(text)']),
    (array['select ready_entries'], 'always', array['cached_flow(text)', 'cached_groups(text, text[], bigint, bigint, bigint)',
      'cached_attempts(text, bigint[], bigint)', 'carried_receipts(bigint, bigint)', 'load_job(bigint)',
      'await_standby()', 'restarted_at(text)', 'restored_counts(text)']),
    (array['select ready_entries', 'insert ready_entries'], 'default', array['functions_version()']),
    (array['select ready_entries', 'insert ready_entries'], 'always', array['notifications_enabled()']),
    (array['select ready_entries', 'insert ready_entries'], 'never', array[
      'key_holders(bytea[], text)', 'result(text)', 'batch_progress(text)', 'read_promises(text[])',
      'read_members(text, bigint, bigint)']),
    (array['select requests', 'insert requests'], 'never', array['request_outcome(bigint)', 'job_state(bigint)']),
    (array['select schedules', 'insert schedules'], 'never', array['list_schedules()']),
    (array['insert ready_entries'], 'default', array[
      'enqueue(text, text, jsonb, int, timestamptz, int, int, jsonb, text[])',
      'enqueue_job(text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[], text)',
      'enqueue_keyed(text, text, text, jsonb, text, interval, int, timestamptz, int, int, jsonb, text[])',
      'enqueue_once(text, text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[])',
      'enqueue_unique(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], bytea[], text[], bigint[], bytea, bytea, bigint, bigint[], bigint, boolean)',
      'insert_job(text, text, jsonb, int, timestamptz, int, int, jsonb, text[], interval, bytea, text)',
      'announce_job(bigint)', 'can_be_read(jsonb, timestamptz)', 'digest_text(jsonb)', 'end_of_period(bigint)',
      'notify_workers(text)']),
    (array['insert ready_entries'], 'always', array[
      'begin_announcing()', 'cached_enqueue(bigint, text, jsonb, smallint, jsonb)',
      'check_job(text, text, jsonb, int, timestamptz, int, int, jsonb, text[], interval)', 'damage_message()', 'reopen_queue(text)',
      'store_jobs(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], bytea[], text[], boolean[])']),
    (array['insert ready_entries'], 'never', array[
      'take_keys(bytea[], bigint)', 'lock_keys(bytea[], bigint, boolean)', 'hold_keys(bytea[], bigint[], bigint[], text[], bigint[])',
      'keep_token(bytea, bytea, bigint, bigint[])', 'read_token(bytea)', 'activate()', 'track(jsonb, text[])', 'batch(jsonb, jsonb)',
      'track_jobs(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], text[], text[], text, bytea, text, bigint, bigint)',
      'signal(text, jsonb)', 'send_signal(text, jsonb)',
      'store_with_new_key(bigint, text, jsonb, smallint, jsonb, bytea, text, bigint, bigint)']),
    (array['insert requests'], 'never', array['cancel(bigint, interval)', 'retry(bigint)', 'cancel_batch(text, interval)']),
    (array['insert schedules'], 'never', array['set_schedule(text, text, jsonb, text, int, boolean)', 'remove_schedule(text)']),
    (array['insert queues'], 'default', array['declare_queue(text, int)']),
    (array['insert queues'], 'never', array['remove_queue(text)']),
    (array['delete done_entries'], 'default', array['delete_finished(bigint)']),
    (array['insert lease_claim_batches'], 'never', array['deactivate()', 'set_notifications(boolean)', 'signal_at(text, jsonb)', 'hold_address(bigint, text, text)']),
    (array['insert lease_claim_batches'], 'always', array[
      'check_limited(text, boolean, text)', 'claim_error(smallint, bigint, jsonb, jsonb)',
      'find_promise(text)', 'history_id(boolean)', 'older_protocol()', 'probe_promise(bigint, uuid)',
      'reopen_jobs(bigint[])', 'are_open(int[], bigint[], bigint[], timestamptz[])',
      'cached_waiting(text, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, int)',
      'cached_orders(text, text[], text[], boolean[])',
      'cached_claim_in_place(int[], bigint[], bigint[], bigint, timestamptz, timestamptz, bigint, int)',
      'cached_park(text, bigint, int[], bigint[], bigint[], text[], text[], smallint[], bigint[])',
      'cached_repark(bigint[], bigint[], text[], text[], smallint[], bigint[])',
      'cached_serve(text, text[], smallint[], bigint[], bigint[], bigint, bigint, timestamptz, timestamptz, bigint)',
      'cached_store_flow(text, bigint, bigint, bigint, bigint, timestamptz, bigint, bigint, bigint, bigint, bigint, bigint, bigint, bigint, text, text, text, text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], text[], text[], text[], text[], bigint[], bigint[], bigint[], bigint[], bigint[], bigint[], text[], text[], bigint, bigint[], bigint)',
      'cached_poll_limited(bigint[], text[], bigint[], int[], int[], bigint[], bigint[], bigint)',
      'claim_single(int, bigint, bigint, boolean, bigint[], bigint[], boolean, bigint, bigint, bigint, bigint, int)',
      'complete_single(int, int, bigint, int, bigint, bigint, timestamptz, int)',
      'poll_open(bigint[], bigint[], bigint, bigint, bigint, int)', 'check_due()', 'check_rescues(bigint)', 'check_rings()',
      'set_fairness(text, text)',
      'arg_path(text[])']),
    (array['insert lease_claim_batches'], 'default', array[
      'activation_blockers()', 'await_producers(bytea, bigint, bigint)',
      'concat(anycompatiblearray)', 'is_open(int, bigint)', 'retake_keys(bytea[])', 'take_turn(bytea, bigint, int, bigint, boolean, bigint)',
      'lock_registration(bigint)', 'promise_of(text)', 'read_job(jsonb, text)', 'settle_jobs(bigint[], bigint[], text[], jsonb[])',
      'track_documents(jsonb[], text[], text[], text)',
      'write_promise(int, bigint, timestamptz, bigint, text, text, jsonb, bigint, text)',
      'append_group_pause(text, text, timestamptz)', 'checked_limit(text, int, int, interval, int)',
      'has_other_order(text, text, text)', 'pause_group(text, text, interval)', 'remove_limits(text)', 'resume_group(text, text)',
      'set_group_limit(text, text, int, int, interval, int)',
      'set_limits(text, int, int, interval, int, text, int, int, interval, int, text)',
      'cached_poll(bigint[], text[], bigint[], int[], int[], bigint[], bigint[])', 'cached_position(bigint)',
      'cached_claim(bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, int)',
      'cached_claim_open(bigint, text, bigint, bigint[], bigint[], bigint, bigint, bigint, int, bigint, bigint, bigint, int)',
      'cached_complete(bigint[], int[], int[], int[], bigint[], bigint[], int)', 'cached_complete_one(bigint, int, bigint, bigint, int)',
      'cached_close(bigint[], int[], int[], int[], bigint[], bigint[], text[], text[], bigint[], bigint, bigint[], int)'])
  ) as g (implied_by, for_public, signatures)
 cross join pg_catalog.unnest(g.signatures) as s (signature)
