-- Has a queue keep dead letters, or not; or its completed jobs, too. Ends of attempts go by it from the next statement on.
--
-- @param $queue text
-- @param $keeps boolean: whether it keeps them.
-- @param $completed boolean: whether this is about completed jobs. A queue that keeps these keeps dead letters, and goes on with
--   that when it no longer keeps them.
-- @return exact boolean: true.
with kept as (
  insert into {schema}.dead_letter_queues as q (queue, completed)
  select $queue::text, $completed::boolean where $keeps
  on conflict (queue) do update set completed = true where $completed and not q.completed
), left_off as (
  delete from {schema}.dead_letter_queues q where q.queue = $queue and not $keeps and not $completed
), only_failed as (
  update {schema}.dead_letter_queues q set completed = false where q.queue = $queue and not $keeps and $completed
)
select true as exact
