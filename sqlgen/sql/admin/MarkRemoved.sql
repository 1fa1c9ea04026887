-- Marks a queue as removed, or clears the mark.
-- $1 text: the queue. $2 bigint: its finished and pruned jobs; NULL clears. No rows.
with cleared as (
  delete from {schema}.removed_queues r where r.queue = $1::text and $2::bigint is null
)
insert into {schema}.removed_queues (queue, finished)
select $1::text, $2::bigint where $2::bigint is not null
    on conflict (queue) do update set finished = excluded.finished
