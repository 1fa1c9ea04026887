-- Appends the jobs that were passed over in slot {slot} to their lane $lane again, and spends their old
-- positions, so that each is found only once. Runs under the lane's lock: an operator may be about to cancel one.
--
-- Candidates are rows without any other trace: no completion, failure, cancellation or claim of that very row, and
-- no later attempt of the same job. Times are not compared: clocks of two servers differ, and moved rows have old
-- times. The jobs are moved only if their number equals the number of rows missing from the evidence.
--
-- @param $lane bigint
-- @return was bigint: the job's previous id.
-- @return job_id bigint: its new id, the same where it had been moved before. A job at its first position gets a new one, because
--   its old id may be another job's, too; it keeps its unique key.
with spent as materialized (
  select {spent_above} as positions from (select $lane::bigint as lane_id, 0::bigint as low) as l
),
covered as materialized (
  select r.*
    from {schema}.ready_entries_{slot} r
   where r.lane_id = $lane::bigint and (select positions from spent) @> r.lane_seq
),
known as materialized (
  select unnest(b.lane_seqs) as lane_seq from {schema}.receipt_completion_batches_{slot} b where b.lane_id = $lane::bigint
   union all
  select unnest(c.lane_seqs) from {schema}.lease_claim_batches c where c.ready_slot = {slot} and c.lane_id = $lane::bigint
   union all
  select c.lane_seq from {schema}.lease_claims c where c.ready_slot = {slot} and c.lane_id = $lane::bigint
   union all
  select d.lane_seq from {schema}.done_entries_{slot} d where d.lane_id = $lane::bigint and d.args is null
   union all
  select t.lane_seq from {schema}.ready_tombstones_{slot} t where t.lane_id = $lane::bigint
),
candidates as materialized (
  select c.*
    from covered c
   where not exists (select from known k where k.lane_seq = c.lane_seq)
     and not exists (select from {schema}.ready_entries n
                      where n.moved_job_id = c.job_id and n.run_lease > c.run_lease and n.created_at = c.created_at)
     and (select d.run_lease > c.run_lease and d.created_at = c.created_at from {deferred_by_id}
           where d.job_id between c.job_id and c.job_id order by d.job_id limit 1) is not true
     and not exists (select from {schema}.done_entries n
                      where n.job_id = c.job_id and n.run_lease > c.run_lease and n.created_at = c.created_at)
),
passed_over as materialized (
  select c.*, nextval({position_seq}) as new_seq
    from (select * from candidates order by lane_seq) as c
   where (select count(*) from candidates)
         = (select count(*) from covered)
           - (select coalesce(sum({accounted}), 0)
                from {schema}.ready_claim_attempt_batches_{slot} e
               where e.lane_id = $lane::bigint)
),
appended as (
  insert into {schema}.ready_entries
         (ready_slot, ready_generation, lane_id, lane_seq, moved_job_id, run_lease, attempt, max_attempts, run_at,
          created_at, kind, args, payload, unique_key, unique_states)
  select s.current_slot, s.generation, p.lane_id, p.new_seq, p.moved_job_id, p.run_lease, p.attempt, p.max_attempts,
         p.run_at, p.created_at, p.kind, p.args, p.payload, p.unique_key, p.unique_states
    from passed_over p
   cross join {schema}.queue_ring_state s
),
keyed as (
  update {schema}.job_keys k
     set job_id = p.new_seq
    from passed_over p
   where p.moved_job_id is null and k.job_id = p.job_id and k.lane_id = p.lane_id
),
tombstoned as (
  insert into {schema}.ready_tombstones_{slot} (ready_slot, ready_generation, lane_id, lane_seq, job_id, tombstoned_at)
  select p.ready_slot, p.ready_generation, p.lane_id, p.lane_seq, p.job_id, statement_timestamp() from passed_over p
),
accounted_for as (
  insert into {schema}.ready_claim_attempt_batches_{slot}
         (ready_slot, n, ready_generation, lane_id, first_seq, last_seq, spent_at, ranges)
  select p.ready_slot, 0, p.ready_generation, p.lane_id, min(p.lane_seq), max(p.lane_seq), statement_timestamp(),
         range_agg(int8range(p.lane_seq, p.lane_seq, '[]'))
    from passed_over p
   group by p.ready_slot, p.ready_generation, p.lane_id
)
select p.job_id as was, coalesce(p.moved_job_id, p.new_seq) as job_id from passed_over p order by p.new_seq
