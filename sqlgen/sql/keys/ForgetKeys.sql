-- Deletes unique keys whose job can never hold them again, from one page of them. Those that others have locked stay, and
-- those that got another job since they were looked at, and those whose attempt must end before the next one runs.
--
-- @param $after bytea: only keys beyond, NULL for all.
-- @param $limit bigint: keys to look at, at most.
-- @return forgotten bigint
-- @return last bytea: the last key of a full page, or NULL.
with page as materialized (
  select k.key, k.job_id, k.free_at, k.turn_receipt
    from {schema}.job_keys k
   where k.key > coalesce($after::bytea, '')
   order by k.key
   limit $limit::bigint
),
held as materialized (
  select h.key from {schema}.key_holders(array(select p.key from page p), 'again') as h
),
unused as materialized (
  select k.key
    from {schema}.job_keys k
    join page p on p.key = k.key and p.job_id is not distinct from k.job_id and p.free_at is not distinct from k.free_at
                   and p.turn_receipt is not distinct from k.turn_receipt
   where not exists (select from held h where h.key = p.key)
     and (k.turn_receipt is null or not {schema}.is_open(k.turn_slot, k.turn_receipt))
     for update of k skip locked
),
forgotten as (
  delete from {schema}.job_keys k using unused u where k.key = u.key returning k.key
)
select (select count(*) from forgotten) as forgotten,
       case when (select count(*) from page) = $limit then (select p.key from page p order by p.key desc limit 1) end as last
