-- Has a queue keep dead letters, or not; or its completed jobs, too. Ends of attempts go by it from the next statement on.
--
-- $1 text: the queue. $2 boolean: whether it keeps them. $3 boolean: whether this is about completed jobs. A queue that keeps
-- these keeps dead letters, and goes on with that when it no longer keeps them.
-- Columns: exact boolean, true.
with kept as (
  insert into {schema}.dead_letter_queues as q (queue, completed)
  select $1::text, $3::boolean where $2
  on conflict (queue) do update set completed = true where $3 and not q.completed
), left_off as (
  delete from {schema}.dead_letter_queues q where q.queue = $1 and not $2 and not $3
), only_failed as (
  update {schema}.dead_letter_queues q set completed = false where q.queue = $1 and not $2 and $3
)
select true as exact
