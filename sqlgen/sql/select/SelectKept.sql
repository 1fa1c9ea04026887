-- The ids of the matching jobs that a prune has dropped, but whose registrations keep their bodies. No list shows them. As for any
-- job that has ended, the period applies to its end.
--
-- @param {unfit_waiting}, {fits_content}
-- @param $low bigint, $high bigint: exclusive bounds of the ids.
-- @param $limit bigint
-- @return job_id bigint: ascending.
select r.job_id
  from (select p.job_id, p.run_lease, p.settled_at as created_at, k.body ->> 'kind' as kind, k.body -> 'args' as args,
               k.body -> 'payload' as payload, (k.body ->> 'lane_id')::bigint as lane_id,
               decode(k.body ->> 'unique_key', 'hex') as unique_key
          from {schema}.promises p
         cross join lateral (select coalesce(p.body, p.kept_body) as body) as k
         where p.job_id > $low and p.job_id < $high and p.name = '' and k.body is not null and p.outcome = $state::text
         order by p.job_id
        offset 0) as r
 where {unfit_waiting} is not true
   and {fits_content}
   and ($queue::text is null or r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)))
   and not exists (select from {schema}.done_entries d where d.job_id = r.job_id offset 0)
 order by r.job_id
 limit $limit
