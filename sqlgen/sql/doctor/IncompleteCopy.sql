-- Looks whether the installation is an unaccepted copy from a dump whose snapshot preceded a truncation (CountTruncation.sql).
-- If the count is known to advance in large steps, any other difference is a margin that a move has added. In a dump that
-- lists a worker before v059, the leader may have counted in steps of 1.
select current_database() as database
  from pg_sequence_last_value({truncations_seq}) as s (last)
  left join {schema}.truncations t on true
 where {is_copy}
   and s.last > coalesce(t.count, 0)
   and (coalesce(t.count, 0) % {truncation_step} = 0 and s.last % {truncation_step} <> 0
        and not exists (select from {schema}.workers w where coalesce(w.schema_version, 0) < 59)) is not true
