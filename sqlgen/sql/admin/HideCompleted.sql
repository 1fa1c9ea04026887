-- Hides a compact success from reads and counts, and removes its data; its receipt stays closed (R026-17).
-- Does nothing if the success doesn't exist or is hidden already.
--
-- @param $lane bigint, $position bigint
-- @return job_id bigint, lane_id bigint: in one row or none.
with hidden as (
  insert into {schema}.receipt_completion_tombstones_{slot}
         (ready_slot, ready_generation, lane_id, lane_seq, job_id, deleted_at)
  select b.ready_slot, b.ready_generation, b.lane_id, $position::bigint, coalesce(b.job_ids[i.place], $position::bigint),
         statement_timestamp()
    from {schema}.receipt_completion_batches_{slot} b
   cross join lateral (select array_position(b.lane_seqs, $position::bigint) as place) as i
   where b.lane_id = $lane and $position::bigint between b.first_seq and b.last_seq and i.place is not null
  on conflict (ready_slot, lane_id, lane_seq) do nothing
  returning job_id, lane_id
)
select job_id, lane_id from hidden where (select {schema}.scrub_jobs(array(select h.job_id from hidden h), true, '{}')) is not null
