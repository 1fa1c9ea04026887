-- The functions that enqueue jobs. They run with the caller's privileges, and PUBLIC may execute them unless the database's
-- default privileges say otherwise.
grant execute on function {schema}.enqueue(text, text, jsonb, int, timestamptz, int, int, jsonb, text[]),
  {schema}.enqueue_job(text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[], text),
  {schema}.enqueue_keyed(text, text, text, jsonb, text, interval, int, timestamptz, int, int, jsonb, text[]),
  {schema}.enqueue_once(text, text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[]),
  {schema}.enqueue_expiring(interval, text, text, jsonb, text, text, interval, interval, int, timestamptz, int, int, jsonb, text[], text),
  {schema}.expiry_of(interval, timestamptz),
  {schema}.insert_job(text, text, jsonb, int, timestamptz, int, int, jsonb, text[], interval, bytea, text),
  {schema}.check_job(text, text, jsonb, int, timestamptz, int, int, jsonb, text[], interval),
  {schema}.store_jobs(bigint[], text[], jsonb[], smallint[], jsonb[], timestamptz[], bytea[], text[], boolean[]),
  {schema}.begin_announcing(), {schema}.damage_message(), {schema}.notifications_enabled(),
  {schema}.can_be_read(jsonb, timestamptz), {schema}.digest_text(jsonb), {schema}.end_of_period(bigint),
  {schema}.json_problem(text, jsonb, int, int), {schema}.period_rows(bytea[], bigint[], timestamptz[]),
  {schema}.announce_job(bigint), {schema}.cached_enqueue(bigint, text, jsonb, smallint, jsonb),
  {schema}.enqueue_one(bigint, text, jsonb, smallint, jsonb), {schema}.with_key(jsonb, bytea, text),
  {schema}.functions_version(), {schema}.notify_workers(text), {schema}.reopen_queue(text) to {role};
