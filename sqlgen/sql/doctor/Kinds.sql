-- Looks for jobs that a worker met and could not run: they are put off, an hour at most each time, and say why. Jobs that wait for their turn
-- ({out_of_turn}) are none of these.
select l.queue, d.kind, count(*) as jobs, (extract(epoch from min(d.created_at)) * 1000000)::bigint as since_us,
       left(min(d.payload -> 'snoozed' ->> 'why'), 200) as why
  from {schema}.deferred_jobs d
  join {schema}.queue_lanes l on l.lane_id = d.lane_id
 where d.run_at <= statement_timestamp() + interval '61 min' and d.state = 'scheduled'
   and d.payload -> 'snoozed' ->> 'lease' = d.run_lease::text
   and d.payload -> 'snoozed' ->> 'why' not in ({out_of_turn})
 group by l.queue, d.kind
 order by min(d.created_at)
 limit 100
