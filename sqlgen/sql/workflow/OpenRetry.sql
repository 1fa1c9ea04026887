-- Records that a downstream retry of the selection $selection bigint has retried the jobs $roots bigint[].
--
-- Parameters: selection roots
insert into {schema}.open_retries (selection, opened_at, job_ids)
select $selection::bigint, statement_timestamp(), $roots::bigint[] where cardinality($roots::bigint[]) > 0
