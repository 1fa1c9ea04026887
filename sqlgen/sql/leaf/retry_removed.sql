-- Appends the rows of history `removed` to their lanes, ordered by job, with $args unless that is NULL. Ends the statement with
-- their jobs and lanes.
-- A cancelled job's payload keeps the times of the last $kept retries, and a mark if its last error begins with $replaced.
-- A failed job needs neither: the numbers of its attempts show the retry. Either loses its expiry, because somebody wants it to run.
--
-- @param $args jsonb: args that replace theirs, or NULL.
-- @param $kept bigint, $replaced text
{append_removed},
enqueued as (
  insert into {schema}.ready_entries
         (ready_slot, max_attempts, attempt, ready_generation, lane_id, moved_job_id, run_lease, run_at,
          created_at, kind, args, payload, unique_key, unique_states, rejoins)
  select s.current_slot, d.max_attempts, 0, s.generation, d.lane_id, d.job_id, d.run_lease,
         statement_timestamp(), d.created_at, d.kind, coalesce($args, d.args),
         case when jsonb_typeof(d.payload) <> 'object' then d.payload
              when d.state = 'failed' then d.payload - '{expires_in_us,expires_at_us}'::text[]
              else coalesce(d.payload - '{expires_in_us,expires_at_us}'::text[], '{}')
                || jsonb_build_object('retries',
                     coalesce(jsonb_path_query_array(d.payload, '$.retries[last - $older to last]',
                                                     (select jsonb_build_object('older', $kept::bigint - 2))), '[]')
                     || (select jsonb_build_object('at', to_char(statement_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'))))
                || case when starts_with(d.payload #>> '{errors,-1,error}', $replaced::text) then '{"revived": true}'::jsonb else '{}' end
         end,
         d.unique_key, d.unique_states, true
    from removed d
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.queue_ring_state s on true
   order by d.job_id
  returning job_id, lane_id, kind, payload -> 'tags' as tags, unique_key, unique_states
),
held as materialized (
  select {schema}.hold_keys(array_agg(w.unique_key), array_agg(w.job_id), array_agg(w.lane_id),
                            array_agg({holds_again}), array_agg(null::bigint)) as keys
    from enqueued w
   where {holds_again} is not null
  having count(*) > 0
),
reopened as materialized (
  select {schema}.reopen_jobs(array_agg(e.job_id)) as is_done from enqueued e having count(*) > 0
)
select job_id, lane_id
  from enqueued
 -- Reads `held` and `reopened`, or their functions are not called.
 where not exists (select from held h where h.keys is null) and (select r.is_done from reopened r)
   and case when $args is null then true else {schema}.put_terms(job_id, lane_id, kind, $args, tags) end
 order by job_id, lane_id
