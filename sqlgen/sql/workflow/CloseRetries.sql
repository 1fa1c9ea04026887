-- Deletes the rows of $selection whose first job is among $roots, and all rows that are $kept_us old.
-- The inner SELECT hides the number of roots, so that the planner always hashes them.
--
-- @param $selection bigint, $roots bigint[], $kept_us bigint
delete from {schema}.open_retries o
 where o.{heap_scan}
   and (o.selection = $selection::bigint and o.job_ids[1] in (select unnest((select $roots::bigint[])))
        or o.opened_at <= statement_timestamp() - $kept_us::bigint * interval '1 microsecond')
