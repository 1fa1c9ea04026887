-- Deletes the rows of $selection bigint whose first job is among $roots bigint[], and all rows that are $kept_us bigint old.
-- The inner SELECT hides the number of roots, so that the planner always hashes them.
--
-- Parameters: selection roots kept_us
delete from {schema}.open_retries o
 where o.{heap_scan}
   and (o.selection = $selection::bigint and o.job_ids[1] in (select unnest((select $roots::bigint[])))
        or o.opened_at <= statement_timestamp() - $kept_us::bigint * interval '1 microsecond')
