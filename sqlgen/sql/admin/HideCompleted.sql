-- Hides compact successes from reads and counts, and removes their data; their receipts stay closed (R026-17).
-- Skips a success that doesn't exist or is hidden already. The batches have no index, so one scan serves all positions.
--
-- @param $lanes bigint[], $positions bigint[]: of each success.
-- @return job_id bigint, lane_id bigint: by job.
with hidden as (
  insert into {schema}.receipt_completion_tombstones_{slot}
         (ready_slot, ready_generation, lane_id, lane_seq, job_id, deleted_at)
  select b.ready_slot, b.ready_generation, b.lane_id, j.lane_seq, coalesce(j.job_id, j.lane_seq), statement_timestamp()
    from {schema}.receipt_completion_batches_{slot} b
   cross join lateral unnest(b.lane_seqs, b.job_ids) as j (lane_seq, job_id)
   where b.lane_id = any ($lanes::bigint[])
     and (select range_agg(int8range(p, p, '[]')) from unnest($positions::bigint[]) as p) && int8range(b.first_seq, b.last_seq, '[]')
     and ((b.lane_id, j.lane_seq) in (select * from unnest($lanes::bigint[], $positions::bigint[]))) is true
   order by b.lane_id, j.lane_seq
  on conflict (ready_slot, lane_id, lane_seq) do nothing
  returning job_id, lane_id
)
select job_id, lane_id
  from hidden
 where (select {schema}.scrub_jobs(array(select h.job_id from hidden h), true, '{}')) is not null
 order by job_id
