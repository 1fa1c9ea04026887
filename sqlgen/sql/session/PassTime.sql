-- For tests: brings the ends of timed keys, tokens, pauses, waits, rate limits and the retention of promises forward by {us} microseconds.
update {schema}.job_keys
   set free_at = greatest(free_at - {us} * interval '1 microsecond', clock_timestamp())
 where until = 'time' and free_at > clock_timestamp();
update {schema}.promises
   set deadline = deadline - {us} * interval '1 microsecond', settled_at = settled_at - {us} * interval '1 microsecond',
       check_at = check_at - {us} * interval '1 microsecond', sent_at = sent_at - {us} * interval '1 microsecond';
-- Workers have no privilege to update this table.
with taken as (delete from {schema}.open_retries returning *)
insert into {schema}.open_retries (selection, opened_at, job_ids)
select t.selection, t.opened_at - {us} * interval '1 microsecond', t.job_ids from taken t;
update {schema}.group_pauses set until = until - {us} * interval '1 microsecond';
update {schema}.flow_queues set read_at = read_at - {us} * interval '1 microsecond';
update {schema}.pauses
   set until = greatest(until - {us} * interval '1 microsecond', clock_timestamp())
 where until > clock_timestamp()
