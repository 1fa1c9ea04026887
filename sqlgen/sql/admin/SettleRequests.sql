-- Removes requests, and stores what became of them. A deliberate cancellation is also recorded, as in MarkDeliberate.sql. A job that
-- was not found may be a pruned dependant, which a retry could restore.
--
-- @param $requests bigint[]
-- @param $outcomes text[]: of each; `stopping` is stored with the job's number, so that the function request_outcome can look what
--   became of it.
-- @return settled bigint: how many there were. The others have been settled by another session. After a failover a number can come
--   again: then the newer outcome holds.
with removed as (
  delete from {schema}.requests r where r.request_id = any ($requests::bigint[]) returning r.request_id, r.job_id, r.is_deliberate
),
marked as (
  update {schema}.promises p set is_deliberate = true
   where p.name = ''
     and p.job_id = any (array(
       select l.job_id from {schema}.promises l
        where l.job_id = any (array(select r.job_id
                                      from unnest($requests::bigint[], $outcomes::text[]) as a (request_id, outcome)
                                      join removed r on r.request_id = a.request_id
                                     where r.is_deliberate and a.outcome in ('stopping', 'cancelled', 'not_found')))
          and l.name = '' and l.kind = 'job' and l.secret is not null
          and coalesce(l.outcome, 'cancelled') = 'cancelled' and l.is_deliberate is null
        order by l.job_id
          for no key update))
),
stored as (
  insert into {schema}.request_outcomes (request_id, outcome, settled_at)
  select a.request_id, case a.outcome when 'stopping' then a.outcome || ' ' || r.job_id else a.outcome end,
         statement_timestamp()
    from unnest($requests::bigint[], $outcomes::text[]) as a (request_id, outcome)
    join removed r on r.request_id = a.request_id
      on conflict (request_id) do update set outcome = excluded.outcome, settled_at = excluded.settled_at
)
select count(*) as settled from removed
