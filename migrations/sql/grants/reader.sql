-- {role_comment} may look at jobs and count them, and change nothing.
grant usage on schema {schema} to {role};
grant select on all tables in schema {schema} to {role};
-- Each prune recreates this view without grants, which would change a schema dump.
do {quote}
begin
  if pg_catalog.to_regclass(pg_catalog.format('%I.dump_guard', {schema_name})) is not null then
    revoke select on {schema}.dump_guard from {role};
  end if;
end
{quote};
grant select on all sequences in schema {schema} to {role};
grant execute on function {schema}.key_holders(bytea[], text), {schema}.request_outcome(bigint),
  {schema}.job_state(bigint), {schema}.counts(text), {schema}.list_schedules(), {schema}.functions_version() to {role};
grant execute on function {schema}.result(text), {schema}.batch_progress(text), {schema}.read_promises(text[]),
  {schema}.read_members(text, bigint, bigint), {schema}.notifications_enabled(), {schema}.load_job(bigint) to {role};
grant execute on function {schema}.cached_flow(text), {schema}.cached_queue_flow(text),
  {schema}.cached_groups(text, text[], bigint, bigint, bigint), {schema}.cached_due_groups(text, text[], boolean, bigint, bigint, bigint),
  {schema}.cached_attempts(text, bigint[], bigint), {schema}.carried_receipts(bigint, bigint),
  {schema}.await_standby(), {schema}.restarted_at(text), {schema}.restored_counts(text),
  {schema}.holds_values(bigint), {schema}.search_terms(text, text, jsonb, jsonb, boolean),
  {schema}.still_holds(bigint, bigint, text, bigint) to {role};
