-- Records that a downstream retry of the selection $selection has retried the jobs $roots.
--
-- @param $selection bigint, $roots bigint[]
insert into {schema}.open_retries (selection, opened_at, job_ids)
select $selection::bigint, statement_timestamp(), $roots::bigint[] where cardinality($roots::bigint[]) > 0
