-- Runs the steps of a flush in one statement. {links} has a row for each: see ChainLink.sql. A row is computed only after the
-- previous row was sent, and the functions are volatile, so each step has the snapshot that it would have in a pipeline.
--
-- It needs no transaction block, so its first row makes the settings of Begin.sql that the functions lack, and it relies on no
-- search path. At a stricter isolation level, it runs no step and returns no row.
select {records}
  from (values (pg_catalog.textsend(pg_catalog.textcat(pg_catalog.set_config('jit', 'off', true),
                                                       pg_catalog.set_config('max_parallel_workers_per_gather', '0', true)))),
{links}) as step (records)
 where pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed'
