-- Reads the completed jobs among the distinct ids $jobs, with their places, and as a rerun would copy them.
--
-- Compact successes have no index, so they are scanned once for the whole page. A job's position is never below its id.
--
-- @param $jobs bigint[]
-- @param $members text[]: the members of the payload that a copy keeps.
-- @param $copies boolean: whether to return args and payloads.
-- @return job_id bigint: ascending.
-- @return state text, kind text, queue text, lane_id bigint, stored text, due_at timestamptz, ended_at timestamptz: as in
--   SurveyJobs.sql.
-- @return place text, ready_slot int, lane_seq bigint: as in LocateJob.sql.
-- @return source bigint, key bytea, until text, has_steps boolean, is_tracked boolean, has_parents boolean
-- @return bytes bigint, max_attempts smallint, args jsonb, payload jsonb, attempted_at timestamptz
-- @return error_at text, error_ms text: of the oldest error that ended an attempt.
with {ready_first},
named as materialized (
  select $jobs::bigint[] as jobs where not exists (select from ready_first)
),
ended as materialized (
  select d.job_id, d.kind, d.lane_id, d.state, d.attempted_at, b.max_attempts, b.args, b.payload, b.unique_key, b.unique_states,
         d.ready_slot, d.lane_seq
    from (select d.* from {schema}.done_entries d where d.job_id = any ((select jobs from named)::bigint[]) offset 0) as d
    left join lateral (select b.* from {body} where d.state = 'completed' offset 0) as b on true
),
sought as materialized (
  select array_agg(n.job_id) as jobs, min(n.job_id) as lo, max(n.job_id) as hi
    from (select unnest(n.jobs) as job_id from named n except select e.job_id from ended e) as n
  having count(*) > 0
),
compact as materialized (
  select b.ready_slot, b.ready_generation, b.lane_id, u.lane_seq, coalesce(u.job_id, u.lane_seq) as job_id,
         coalesce(u.attempted_at, b.attempted_at[1]) as attempted_at
    from (select b.ready_slot, b.ready_generation, b.lane_id, b.lane_seqs, b.job_ids, b.attempted_at
            from {schema}.receipt_completion_batches b
           where exists (select from sought) and b.{heap_scan} and b.last_seq >= (select lo from sought)
             and (b.first_seq <= (select hi from sought) or (select hi from sought) >= any (b.job_ids))
          offset 0) as b
   cross join lateral unnest(b.lane_seqs, b.job_ids, b.attempted_at) as u (lane_seq, job_id, attempted_at)
   where (coalesce(u.job_id, u.lane_seq) in (select unnest(s.jobs) from sought s)) is true
),
successes as (
  select e.job_id, e.kind, e.lane_id, e.attempted_at, e.max_attempts, e.args, e.payload, e.unique_key, e.unique_states,
         'terminal' as place, e.ready_slot, e.lane_seq
    from ended e
   where e.state = 'completed'
   union all
  select c.job_id, r.kind, c.lane_id, c.attempted_at, r.max_attempts, r.args, r.payload, r.unique_key, r.unique_states,
         'compact', c.ready_slot, c.lane_seq
    from compact c
    left join lateral (select r.*
                         from {schema}.ready_entries r
                        where r.ready_slot = c.ready_slot and r.ready_generation = c.ready_generation
                          and r.lane_id = c.lane_id and r.lane_seq = c.lane_seq
                       offset 0) as r on true
   where not exists (select from {schema}.receipt_completion_tombstones t
                      where t.ready_slot = c.ready_slot and t.lane_id = c.lane_id and t.lane_seq = c.lane_seq
                     offset 0)
)
select w.job_id, 'completed' as state, coalesce(w.kind, '') as kind,
       coalesce((select l.queue from {schema}.queue_lanes l where l.lane_id = w.lane_id), '') as queue, w.lane_id,
       case when w.args is null then 'without_args' else 'history' end as stored,
       null::timestamptz as due_at, null::timestamptz as ended_at, w.place, w.ready_slot, w.lane_seq,
       case when w.payload ->> 'rerun_of' ~ '^[0-9]{1,18}$' then (w.payload ->> 'rerun_of')::bigint end as source,
       case when k.until = 'newest' then decode(w.payload -> 'turn' ->> 'key', 'hex')
            when k.until is not null then w.unique_key end as key, k.until,
       exists (select from {schema}.promises p where p.job_id = w.job_id and p.name <> '' offset 0) as has_steps,
       w.payload ->> 'tracked' is not null as is_tracked, (w.payload ->> 'tracked' = 'after') is true as has_parents,
       coalesce(octet_length(w.args::text) + octet_length(c.payload::text), 0)::bigint as bytes, w.max_attempts,
       case when $copies::boolean then w.args end as args, case when $copies::boolean then c.payload end as payload,
       w.attempted_at, f.error ->> 'at' as error_at, f.error ->> 'ms' as error_ms
  from successes w
 cross join lateral (select jsonb_path_query_first(w.payload, '$.errors[*] ? (exists(@.ms))') as error) as f
 cross join lateral (select coalesce({holds_again}, case when w.payload -> 'turn' ->> 'replaced' = 'true'
                                                          and w.payload -> 'turn' ->> 'key' ~ '^[0-9a-f]{64}$'
                                                         then 'newest' end) as until) as k
 cross join lateral (select coalesce(jsonb_object_agg(m.name, w.payload -> m.name), '{}')
                            || case when w.payload ->> 'tracked' is null then '{}'::jsonb else jsonb_build_object('tracked', true) end
                            || jsonb_build_object('rerun_of', w.job_id) as payload
                       from unnest($members::text[]) as m (name)
                      where w.payload -> m.name is not null) as c
 order by w.job_id
