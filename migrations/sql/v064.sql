-- v064: an ordered queue requires its ordering argument, unless it opts out. Additive: older programs ignore the columns.

-- True or NULL.
alter table {schema}.queue_limits add column if not exists allow_unordered boolean check (allow_unordered);
alter table {schema}.declared_limits add column if not exists allow_unordered boolean check (allow_unordered);

-- A queue that has jobs without its argument may mix kinds on purpose, so it opts out. An explicit null is not a missing argument.
update {schema}.queue_limits q
   set allow_unordered = true
 where q.order_by is not null
   and exists (
     select
       from (select r.args from {schema}.ready_entries r join {schema}.queue_lanes l on l.lane_id = r.lane_id where l.queue = q.queue
              union all
             select d.args from {schema}.deferred_jobs d join {schema}.queue_lanes l on l.lane_id = d.lane_id where l.queue = q.queue
              union all
             select s.args from {schema}.schedules s where s.queue = q.queue collate "C") as j
      cross join pg_catalog.string_to_array(q.order_by, pg_catalog.chr(31)) as p (path)
      where j.args #> p.path is null
        and not exists (select from pg_catalog.generate_subscripts(p.path, 1) as s (depth) where j.args #> p.path[:s.depth] = 'null'));
