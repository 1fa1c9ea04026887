-- Deletes the outcomes of requests that were run long ago, from the page with the oldest ones.
--
-- @param $kept_us bigint: microseconds for which they are kept.
-- @param $limit bigint: rows to look at, at most.
-- @return exact boolean: true.
with page as materialized (
  select o.request_id, o.settled_at from {schema}.request_outcomes o order by o.request_id limit $limit
),
forgotten as (
  delete from {schema}.request_outcomes o
   using page p
   where o.request_id = p.request_id and p.settled_at < statement_timestamp() - $kept_us::bigint * interval '1 microsecond'
)
select true as exact
