-- Looks for paused groups that hold back parked jobs. A pause does not record when it began, so its age is that of the longest
-- wait among the first jobs of the group's lines.
select distinct on (p.queue, p.group_name)
       p.queue, p.group_name, j.job_id as job, (extract(epoch from j.due_at) * 1000000)::bigint as due_us,
       case when isfinite(p.until) then (extract(epoch from p.until) * 1000000)::bigint end as until_us
  from (select u.queue, u.group_name, max(u.until) as until
          from {schema}.group_pauses u
          join {schema}.queue_limits q on q.queue = u.queue
         where u.until > statement_timestamp() and q.group_by is not null and not q.is_removed
         group by u.queue, u.group_name) as p
 cross join lateral (
   select f.job_id, f.due_at
     from generate_series(1, 4) as l (priority)
    cross join lateral (select d.job_id, d.due_at from {schema}.deferred_jobs d
                         where d.flow_queue = p.queue and d.flow_group = p.group_name and d.flow_priority = l.priority
                         order by d.flow_number limit 1) as f
    union all
   -- The head of an ordering key is in no line while it waits for a retry.
   (select d.job_id, d.due_at from {schema}.deferred_jobs d
     where d.flow_queue = p.queue and d.flow_group = p.group_name and d.flow_priority is null and d.flow_order is not null
     order by d.flow_order, d.flow_number limit 1)) as j
 order by p.queue, p.group_name, j.due_at, j.job_id
