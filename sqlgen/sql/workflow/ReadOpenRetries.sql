-- Reads up to $limit roots above $after, from the rows of $selection that are younger than $kept_us.
--
-- @param $selection bigint, $after bigint, $limit bigint, $kept_us bigint
-- @return job_id bigint: ascending.
select distinct r.job_id
  from (select unnest(o.job_ids) as job_id
          from {schema}.open_retries o
         where o.{heap_scan} and o.selection = $selection::bigint and $after::bigint < any (o.job_ids)
           and o.opened_at > statement_timestamp() - $kept_us::bigint * interval '1 microsecond') as r
 where r.job_id > $after::bigint
 order by r.job_id
 limit $limit::bigint
