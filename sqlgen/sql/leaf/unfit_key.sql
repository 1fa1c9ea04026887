-- Why the group $group, which may be NULL, cannot name an ordering key of the queue $queue; NULL if it can.
(select case when $group::text is not null and q.group_by is null then 'not_grouped'
             when q.order_by is null then 'not_ordered'
             when $group is null and q.group_by is not null then 'needs_group' end
   from (select) as one
   left join {schema}.queue_limits q on q.queue = $queue::text)
