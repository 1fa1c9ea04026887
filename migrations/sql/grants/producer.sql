-- {role_comment} may enqueue, by the library and by the function enqueue, and can read no job.
grant usage on schema {schema} to {role};
grant select on {schema}.schema_migrations, {schema}.schema_home, {schema}.queues, {schema}.queue_lanes, {schema}.queue_ring_state, {schema}.queue_ring_slots to {role};
grant select on {schema}.removed_queues to {role};
-- Not the columns that say where a job has been: its number, position, attempts, leases, times and state. A right to whole
-- tables, which this script gave before, is taken back, except from a role that works jobs, too.
do {quote}
begin
  if not pg_catalog.has_table_privilege({role_name}, pg_catalog.format('%I.done_entries', {schema_name}), 'insert') then
    revoke insert on {schema}.ready_entries, {schema}.deferred_jobs from {role};
    revoke usage on sequence {schema}.open_segment_seq from {role};
  end if;
end
{quote};
grant insert (ready_slot, ready_generation, lane_id, kind, args, max_attempts, payload, unique_key, unique_states), select (job_id)
  on {schema}.ready_entries to {role};
grant insert (lane_id, run_at, kind, args, max_attempts, payload, unique_key, unique_states), select (job_id)
  on {schema}.deferred_jobs to {role};
grant usage, select on sequence {schema}.position_seq to {role};
grant select on sequence {schema}.open_segment_seq to {role};
grant usage on sequence {schema}.strays_seq to {role};
grant execute on function {schema}.key_holders(bytea[], text), {schema}.take_keys(bytea[], bigint),
  {schema}.lock_keys(bytea[], bigint, boolean), {schema}.lock_keys_for(bytea[], timestamptz[], bigint, boolean),
  {schema}.store_with_new_key(bigint, text, jsonb, smallint, jsonb, bytea, text, bigint, bigint),
  {schema}.enqueue_with_key(bigint, text, jsonb, smallint, jsonb, timestamptz, bytea, text, bigint, boolean),
  {schema}.enqueue_unique(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], bytea[], text[], bigint[], bytea, bytea, bigint, bigint[], bigint, boolean),
  {schema}.hold_keys(bytea[], bigint[], bigint[], text[], bigint[]), {schema}.keep_token(bytea, bytea, bigint, bigint[]),
  {schema}.read_token(bytea), {schema}.activate() to {role};
grant execute on function {schema}.track(jsonb, text[]), {schema}.batch(jsonb, jsonb),
  {schema}.track_jobs(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], text[], text[], text, bytea, text, bigint, bigint),
  {schema}.signal(text, jsonb), {schema}.send_signal(text, jsonb), {schema}.result(text), {schema}.batch_progress(text),
  {schema}.read_promises(text[]), {schema}.read_members(text, bigint, bigint) to {role};
grant execute on function {schema}.send_by_token(text, jsonb, text) to {role};
