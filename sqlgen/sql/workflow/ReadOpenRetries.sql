-- Reads up to $limit bigint roots above $after bigint, from the rows of $selection bigint that are younger than $kept_us bigint.
--
-- Parameters: selection after limit kept_us
-- Columns, ascending: job_id bigint.
select distinct r.job_id
  from (select unnest(o.job_ids) as job_id
          from {schema}.open_retries o
         where o.{heap_scan} and o.selection = $selection::bigint and $after::bigint < any (o.job_ids)
           and o.opened_at > statement_timestamp() - $kept_us::bigint * interval '1 microsecond') as r
 where r.job_id > $after::bigint
 order by r.job_id
 limit $limit::bigint
