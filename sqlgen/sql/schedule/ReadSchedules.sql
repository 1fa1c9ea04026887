-- Reads the clock and the schedules with their options, by name.
--
-- The columns of the table are NULL if there is no schedule. Names are qualified, because this may run under a caller's search path.
--
-- @param $name text: of the only one to read, or NULL.
-- @param $bytes_max bigint: a schedule with more bytes of JSON is read as an outline; or NULL.
-- @return now timestamptz, name text, expression text, zone text, queue text, priority smallint, enqueue_shard smallint
-- @return kind text, args jsonb, max_attempts smallint, payload jsonb, catch_up smallint, next_at timestamptz, paused_by text
-- @return resumed_at timestamptz, last_at timestamptz, last_job_id bigint, declared_by text, declared_at timestamptz
-- @return worker_id bigint, revision bigint
-- @return is_worker_known boolean: whether the worker that declared it runs.
-- @return skip_overlap boolean, skipped bigint, last_skipped_at timestamptz, error text, job_options jsonb
-- @return undeclared_at timestamptz, is_undeclared boolean, hook_queue text, offset_s int, offset_at timestamptz
-- @return stopped_at timestamptz, is_outline boolean
select n.now, s.name, s.expression, s.zone, s.queue, s.priority, s.enqueue_shard, s.kind,
       case when o.is_outline then '{}' else s.args end as args, s.max_attempts,
       case when not o.is_outline then s.payload end as payload,
       s.catch_up, s.next_at, s.paused_by, s.resumed_at, s.last_at, s.last_job_id, s.declared_by, s.declared_at, s.worker_id,
       s.revision, exists (select from {schema}.workers w where w.worker_id operator(pg_catalog.=) s.worker_id) as is_worker_known,
       s.skip_overlap, s.skipped, s.last_skipped_at, s.error,
       case when o.is_outline and h.hook is not null
            then pg_catalog.jsonb_set(s.job_options, array['on_failure'],
                                      h.hook operator(pg_catalog.||) pg_catalog.jsonb_build_object('args', '{}', 'payload', null))
            else s.job_options end as job_options,
       s.undeclared_at, {is_undeclared} as is_undeclared,
       h.hook operator(pg_catalog.->>) 'queue' as hook_queue, s.offset_s, s.offset_at, s.stopped_at, o.is_outline
  from (select pg_catalog.statement_timestamp() as now) n
  left join lateral (select * from {schema}.schedules where $name::text is null
                      union all
                     select * from {schema}.schedules where name operator(pg_catalog.=) $name::text) as s on true
 cross join lateral (select s.job_options operator(pg_catalog.->) 'on_failure') as h (hook)
 -- jsonb takes less than ten times the room of its text, so the largest values are not even unpacked.
 cross join lateral (
   select case when $bytes_max::bigint is null then false
               when greatest(pg_catalog.pg_column_size(s.args), pg_catalog.pg_column_size(s.payload), pg_catalog.pg_column_size(s.job_options))
                    operator(pg_catalog.>) (10 operator(pg_catalog.*) $bytes_max::bigint) then true
               else pg_catalog.octet_length(pg_catalog.concat(s.args, s.payload, s.job_options)) operator(pg_catalog.>) $bytes_max::bigint end
   offset 0) as o (is_outline)
 order by s.name collate pg_catalog."C"
