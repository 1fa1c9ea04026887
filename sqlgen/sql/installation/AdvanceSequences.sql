-- Advances sequences that are behind their rows, under the ring's lock, which rotate and prune take as well,
-- so that each reads the sequences after the other has moved them. A rollback doesn't undo the change.
--
-- @return name text
-- @return last bigint: the value before.
-- @return needed bigint: the largest that a row has.
-- @return setval bigint: the new value.
with {sequences}
select name, last, needed,
       setval(format('%I.%I', {schema_name}, name)::regclass, target)
  from measured
 where last < needed
