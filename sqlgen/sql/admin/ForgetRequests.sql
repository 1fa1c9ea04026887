-- Deletes the outcomes of requests that were run long ago, from the page with the oldest ones.
--
-- $1 bigint: microseconds for which they are kept. $2 bigint: rows to look at, at most. Columns: exact boolean, true.
with page as materialized (
  select o.request_id, o.settled_at from {schema}.request_outcomes o order by o.request_id limit $2
),
forgotten as (
  delete from {schema}.request_outcomes o
   using page p
   where o.request_id = p.request_id and p.settled_at < statement_timestamp() - $1::bigint * interval '1 microsecond'
)
select true as exact
