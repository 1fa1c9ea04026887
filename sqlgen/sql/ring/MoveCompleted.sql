-- Moves completed jobs of the slot, of queues that keep them, to the open slot of dead letters: as wide rows at their own
-- positions, with their deltas. Compact successes are moved a row at a time, which holds many jobs; hidden ones are left out and
-- forgotten. Runs under ExcludeWriters, so that none is hidden meanwhile. A job whose ready row is gone has the kind '', as
-- one that failed so (H30).
--
-- @param $limit bigint: about how many jobs at most: rows are taken until they have as many.
-- @return rows bigint, deltas bigint: the rows inserted, and the sum of their deltas.
with {keeping}, batches as (
  delete from {schema}.receipt_completion_batches_{slot} b
   where b.ctid = any (array(
           select n.place
             from (select f.place, sum(f.jobs) over (rows unbounded preceding) - f.jobs as before
                     from (select b.ctid as place, b.completed_count as jobs
                             from {schema}.receipt_completion_batches_{slot} b
                            where b.lane_id in (select k.lane_id from keeping k)
                            limit $limit) as f) as n
            where n.before < $limit))
  returning b.*
), hidden as (
  delete from {schema}.receipt_completion_tombstones_{slot} t
   using batches b
   where t.ready_slot = b.ready_slot and t.lane_id = b.lane_id
     and t.lane_seq between b.first_seq and b.last_seq and t.lane_seq = any (b.lane_seqs)
  returning t.lane_id, t.lane_seq
), removed as (
  delete from {schema}.done_entries_{slot} d
   where d.ctid = any (array(select d.ctid
                               from {schema}.done_entries_{slot} d
                              where d.state = 'completed' and d.lane_id in (select k.lane_id from keeping k)
                              limit $limit))
  returning d.*
), {append_removed}, ended as (
  select b.lane_id, u.lane_seq, coalesce(u.job_id, u.lane_seq) as job_id, coalesce(u.run_lease, b.run_leases[1]) as run_lease,
         coalesce(u.attempt, b.attempts[1]) as attempt, coalesce(u.attempted_at, b.attempted_at[1]) as attempted_at,
         b.finalized_at, coalesce(r.kind, '') as kind, r.max_attempts, r.run_at, r.created_at, r.args, r.payload, r.unique_key,
         r.unique_states
    from batches b
   cross join lateral unnest(b.lane_seqs, b.job_ids, b.run_leases, b.attempts, b.attempted_at)
      as u (lane_seq, job_id, run_lease, attempt, attempted_at)
    left join lateral (select r.*
                         from {schema}.ready_entries_{slot} r
                        where r.ready_slot = b.ready_slot and r.ready_generation = b.ready_generation
                          and r.lane_id = b.lane_id and r.lane_seq = u.lane_seq
                       offset 0) as r on true
   where (b.lane_id, u.lane_seq) not in (select h.lane_id, h.lane_seq from hidden h)
   union all
  select d.lane_id, d.lane_seq, d.job_id, d.run_lease, d.attempt, d.attempted_at, d.finalized_at, d.kind, b.max_attempts, b.run_at,
         b.created_at, b.args, b.payload, b.unique_key, b.unique_states
    from removed d
    left join lateral {body} on true
), kept as (
  insert into {schema}.done_entries
         (ready_slot, attempt, max_attempts, ready_generation, lane_id, lane_seq, job_id, run_lease,
          attempted_at, finalized_at, run_at, created_at, state, kind, args, payload, unique_key, unique_states)
  select s.current_slot, e.attempt, e.max_attempts, s.generation, e.lane_id, e.lane_seq, e.job_id, e.run_lease,
         e.attempted_at, e.finalized_at, e.run_at, e.created_at, 'completed', e.kind, e.args, e.payload, e.unique_key, e.unique_states
    from ended e
    -- Without an open slot the value is NULL, which no partition accepts: an error, not a lost job.
    left join {schema}.dead_letter_ring_state s on true
  returning ready_slot, ready_generation, lane_id, job_id, state
), counted as (
  insert into {schema}.queue_terminal_count_deltas
         (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
  select d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, count(*), d.state
    from kept d
   group by 1, 2, 3, 4, 6
  returning delta
)
select (select count(*) from kept) as rows,
       (select coalesce(sum(delta), 0)::bigint from counted) as deltas
