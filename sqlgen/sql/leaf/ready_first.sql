-- Locks the children of ready_entries before the statement locks those of their evidence, in the
-- same order as prune (registry). Reads no rows: no slot is -1 and now() is never NULL, but the
-- planner can't know either. The statement must refer to it, or the planner drops it.
ready_first as materialized (
  select from {schema}.ready_entries{in_slot} r
   where r.ready_slot = case when now() is null then 0 else -1 end and now() is null and r.{heap_scan}
   limit 1
)
