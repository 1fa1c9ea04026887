-- Measures a slot of the queue ring, and the dead ready rows that aborted moves have left there.
--
-- The server's statistics count rows, so a few large dead jobs vanish among many small live ones, and TRUNCATE doesn't reset
-- those of a TOAST table. Hence they only decide whether to look: the dead bytes are those that the live rows don't explain.
-- 160 bytes cover a row's header, its small columns and its key. pg_column_size reads no TOAST data.
--
-- @return bytes bigint: of its children with indexes.
-- @return dead_bytes bigint
select (select sum(pg_total_relation_size(format('%I.%I', {schema_name}, t.name || '_{slot}')::regclass))::bigint
          from (values {tables}) as t (name)) as bytes,
       case when pg_stat_get_dead_tuples(ready) = 0 then 0
            else greatest(0, pg_table_size(ready) - (
              select coalesce(sum(160 + pg_column_size(r.kind) + pg_column_size(r.args) + coalesce(pg_column_size(r.payload), 0)), 0)
                from {schema}.ready_entries_{slot} r)) end as dead_bytes
  from to_regclass(format('%I.%I', {schema_name}, 'ready_entries_{slot}')) as ready
