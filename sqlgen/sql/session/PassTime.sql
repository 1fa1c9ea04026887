-- For tests: brings the ends of timed keys, tokens and pauses forward by {us} microseconds.
update {schema}.job_keys
   set free_at = greatest(free_at - interval '{us} microseconds', clock_timestamp())
 where until = 'time' and free_at > clock_timestamp();
update {schema}.pauses
   set until = greatest(until - interval '{us} microseconds', clock_timestamp())
 where until > clock_timestamp()
