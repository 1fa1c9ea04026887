-- For tests: makes the stored jobs and their slots older by {us} microseconds.
--
-- Claims keep their times, by which running attempts identify them. The tables of the ring are in their lock order.
--
-- Only the owner may do this. For other roles the caller continues without it, unless that would keep a job from expiring.
do {quote}
begin
  if not has_table_privilege(format('%I.ready_entries', {schema_name}), 'update')
     and exists (select from {schema}.live_jobs j where j.payload ? 'expires_in_us') then
    raise exception 'only the schema''s owner can advance time for jobs that expire: connect as that role' using errcode = '55000';
  end if;
end
{quote};
update {schema}.ready_entries
   set run_at = run_at - {us} * interval '1 microsecond', created_at = created_at - {us} * interval '1 microsecond';
update {schema}.receipt_completion_batches b
   set finalized_at = b.finalized_at - {us} * interval '1 microsecond',
       attempted_at = array(select a.at - {us} * interval '1 microsecond'
                              from unnest(b.attempted_at) with ordinality as a (at, place)
                             order by a.place);
update {schema}.done_entries
   set run_at = run_at - {us} * interval '1 microsecond', created_at = created_at - {us} * interval '1 microsecond',
       attempted_at = attempted_at - {us} * interval '1 microsecond', finalized_at = finalized_at - {us} * interval '1 microsecond';
-- The caller moves run_at, because a job may become due.
update {schema}.deferred_jobs
   set created_at = created_at - {us} * interval '1 microsecond', attempted_at = attempted_at - {us} * interval '1 microsecond',
       due_at = due_at - {us} * interval '1 microsecond';
update {schema}.ready_entries set payload = payload || jsonb_build_object('expires_at_us', (payload -> 'expires_at_us')::numeric - {us})
 where jsonb_typeof(payload -> 'expires_at_us') = 'number';
update {schema}.deferred_jobs set payload = payload || jsonb_build_object('expires_at_us', (payload -> 'expires_at_us')::numeric - {us})
 where jsonb_typeof(payload -> 'expires_at_us') = 'number';
update {schema}.promises set enqueued_at = enqueued_at - {us} * interval '1 microsecond' where enqueued_at is not null;
update {schema}.queue_ring_slots
   set opened_at = opened_at - {us} * interval '1 microsecond', sealed_at = sealed_at - {us} * interval '1 microsecond';
update {schema}.dead_letter_ring_slots
   set opened_at = opened_at - {us} * interval '1 microsecond', sealed_at = sealed_at - {us} * interval '1 microsecond'
