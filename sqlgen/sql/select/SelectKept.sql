-- The ids of the matching jobs that a prune has dropped, but whose registrations remain. No list shows them. As for any job that has
-- ended, the period applies to its end.
--
-- A job without a kept body is matched by its terms (migrations/sql/terms.sql), and $text is then sought in what it has stored.
-- An untracked job that has failed has no outcome until the sweep reviews it.
--
-- @param {unfit_waiting}, {fits_content}
-- @param $conditions int[], $sought_args jsonb[]: a job must have the terms of one of each condition's args.
-- @param $undecided boolean: whether to find the jobs that may match instead, but have a gap in their terms, or no terms.
-- @param $low bigint, $high bigint: exclusive bounds of the ids.
-- @param $limit bigint
-- @return job_id bigint: ascending.
with sought (condition, terms, gaps) as materialized (
  select s.condition, {schema}.search_terms(null, null, s.args, null), {schema}.search_terms(null, null, s.args, null, true)
    from unnest($conditions::int[], $sought_args::jsonb[]) as s (condition, args)
   union all
  select 0, {schema}.search_terms($queue::text, $kind::text, null, case when $tag::text is not null then jsonb_build_array($tag) end), '{}'
)
select r.job_id
  from (select p.job_id, p.run_lease, p.settled_at as created_at, k.body ->> 'kind' as kind, k.body -> 'args' as args,
               k.body -> 'payload' as payload, (k.body ->> 'lane_id')::bigint as lane_id,
               decode(k.body ->> 'unique_key', 'hex') as unique_key
          from {schema}.promises p
         cross join lateral (select coalesce(p.body, p.kept_body) as body) as k
         where not $undecided::boolean and p.job_id > $low and p.job_id < $high and p.name = '' and k.body is not null and p.outcome = $state::text
         order by p.job_id
        offset 0) as r
 where {unfit_waiting} is not true
   and {fits_content}
   and ($queue::text is null or r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $queue)))
   and not exists (select from {schema}.done_entries d where d.job_id = r.job_id offset 0)
 union
select p.job_id
  from (select p.job_id, p.terms from {schema}.promises p
         where p.job_id > $low and p.job_id < $high and p.name = '' and p.body is null and p.kept_body is null
           and coalesce(p.outcome, 'failed') = $state::text and ($since::timestamptz is null or p.settled_at >= $since) and ($until::timestamptz is null or p.settled_at <= $until)
           and num_nonnulls($error::text, $digest::bytea, $key::text, $word::text, $group::text, $reason::text, $try_error::text, $own_error::text) = 0
           and $hidden_kinds::text[] = '{}'
        offset 0) as p
 where case when $undecided <> exists (select from sought s group by s.condition having not bool_or(coalesce(p.terms, '{}') @> s.terms))
              then false
            when p.terms is null and not {schema}.holds_values(p.job_id) then false
            when $undecided and exists (select from sought s group by s.condition having not bool_or(p.terms @> s.terms or p.terms && s.gaps))
              then false
            when $text::text is not null and not exists (
              select from {schema}.promises e where e.job_id = p.job_id and strpos(e.value::text, $text) > 0
               union all
              select from {schema}.messages m where m.job_id = p.job_id and strpos(m.value::text, $text) > 0
               union all
              select from {schema}.failure_hooks h where h.job_id = p.job_id and strpos(h.args::text, $text) > 0) then false
            else {schema}.job_state(p.job_id) is null end
 order by job_id
 limit $limit
