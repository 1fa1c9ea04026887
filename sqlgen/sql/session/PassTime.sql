-- For tests: brings the ends of timed keys, tokens, pauses, waits, rate limits and the retention of promises forward by {us} microseconds.
update {schema}.job_keys
   set free_at = greatest(free_at - interval '{us} microseconds', clock_timestamp())
 where until = 'time' and free_at > clock_timestamp();
update {schema}.promises
   set deadline = deadline - interval '{us} microseconds', settled_at = settled_at - interval '{us} microseconds',
       check_at = check_at - interval '{us} microseconds';
update {schema}.group_pauses set until = until - interval '{us} microseconds';
update {schema}.flow_queues set read_at = read_at - interval '{us} microseconds';
update {schema}.pauses
   set until = greatest(until - interval '{us} microseconds', clock_timestamp())
 where until > clock_timestamp()
