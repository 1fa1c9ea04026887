-- Removes requests, and stores what became of them.
--
-- $1 bigint[]: the requests. $2 text[]: the outcome of each; `stopping` is stored with the job's number, so that the function
-- request_outcome can look what became of it.
-- Columns: settled bigint: how many there were. The others have been settled by another session. After a failover a number can
-- come again: then the newer outcome holds.
with removed as (
  delete from {schema}.requests r where r.request_id = any ($1::bigint[]) returning r.request_id, r.job_id
),
stored as (
  insert into {schema}.request_outcomes (request_id, outcome, settled_at)
  select a.request_id, case a.outcome when 'stopping' then a.outcome || ' ' || r.job_id else a.outcome end,
         statement_timestamp()
    from unnest($1::bigint[], $2::text[]) as a (request_id, outcome)
    join removed r on r.request_id = a.request_id
      on conflict (request_id) do update set outcome = excluded.outcome, settled_at = excluded.settled_at
)
select count(*) as settled from removed
