-- For tests: brings the ends of timed keys, tokens, pauses, waits, rate limits and the retention of promises forward by {us} microseconds.
update {schema}.job_keys
   set free_at = greatest(free_at - {us} * interval '1 microsecond', clock_timestamp())
 where until = 'time' and free_at > clock_timestamp();
-- A period's row has its length and its end in its key (migrations/sql/periods.sql), so it moves to the period that it is now for.
with dated as (
  select k.key, p.length
    from {schema}.job_keys k
   cross join lateral (select ('x' || encode(substring(k.key from 17 for 8), 'hex'))::bit(64)::bigint as length,
                              ('x' || encode(substring(k.key from 25), 'hex'))::bit(64)::bigint as ends) as p
   where k.until = 'time' and k.jobs is null and case when p.length > 0 then p.ends % p.length = 0 end
),
taken as (
  delete from {schema}.job_keys k using dated d where k.key = d.key
  returning k.*, d.length, ceil(extract(epoch from k.free_at - clock_timestamp()) * 1000000 / d.length)::bigint as periods_left
)
insert into {schema}.job_keys (key, job_id, lane_id, until, free_at)
select substring(t.key for 24) || int8send(((extract(epoch from clock_timestamp()) * 1000000)::bigint / t.length + t.periods_left) * t.length),
       t.job_id, t.lane_id, t.until, t.free_at
  from taken t
 where t.periods_left > 0
 order by 1
    on conflict do nothing;
update {schema}.promises
   set deadline = deadline - {us} * interval '1 microsecond', settled_at = settled_at - {us} * interval '1 microsecond',
       check_at = check_at - {us} * interval '1 microsecond', sent_at = sent_at - {us} * interval '1 microsecond';
update {schema}.messages set sent_at = sent_at - {us} * interval '1 microsecond';
-- Workers have no privilege to update this table.
with taken as (delete from {schema}.open_retries returning *)
insert into {schema}.open_retries (selection, opened_at, job_ids)
select t.selection, t.opened_at - {us} * interval '1 microsecond', t.job_ids from taken t;
update {schema}.group_pauses set until = until - {us} * interval '1 microsecond';
update {schema}.flow_queues set read_at = read_at - {us} * interval '1 microsecond';
update {schema}.rate_buckets set read_at = read_at - {us} * interval '1 microsecond';
update {schema}.pauses
   set until = greatest(until - {us} * interval '1 microsecond', clock_timestamp())
 where until > clock_timestamp()
