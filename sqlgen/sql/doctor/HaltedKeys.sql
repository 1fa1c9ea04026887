-- Looks for ordered queues with halted keys. Each has a row for the key that is most likely to be forgotten: failures come first,
-- and then the oldest.
with first_keys as materialized (
  select distinct on (h.queue)
         h.queue, case when q.group_by is not null then h.group_name end as group_name, h.order_name, nullif(h.job_id, 0) as job,
         (extract(epoch from h.halted_at) * 1000000)::bigint as since_us, count(*) over (partition by h.queue) - 1 as others
    from (select h.queue, h.group_name, h.order_name, max(h.job_id) as job_id, min(h.halted_at) as halted_at
            from {schema}.halted_keys h
           group by h.queue, h.group_name, h.order_name) as h
    join {schema}.queue_limits q on q.queue = h.queue and q.order_by is not null
   where not exists (select from {schema}.removed_queues r where r.queue = h.queue)
   order by h.queue, h.job_id = 0, h.halted_at, h.group_name, h.order_name
)
select k.*, case when k.job is null then false else {schema}.job_state(k.job) is null end as is_job_gone from first_keys k order by k.queue
