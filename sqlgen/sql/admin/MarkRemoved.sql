-- Marks a queue as removed, or clears the mark.
--
-- @param $queue text
-- @param $finished bigint: its finished and pruned jobs; NULL clears.
with cleared as (
  delete from {schema}.removed_queues r where r.queue = $queue::text and $finished::bigint is null
)
insert into {schema}.removed_queues (queue, finished)
select $queue::text, $finished::bigint where $finished::bigint is not null
    on conflict (queue) do update set finished = excluded.finished
