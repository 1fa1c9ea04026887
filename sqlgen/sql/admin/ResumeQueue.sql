-- Ends the pause of a queue.
--
-- Names are qualified, because this may run under a caller's search path.
--
-- @param $queue text: empty for the pause of all queues.
-- @return {ReadPauses}: in one row, or none if there was no pause, or it was over.
with ended as (
  delete from {schema}.pauses where queue operator(pg_catalog.=) $queue returning *
)
select {pause} from ended p where p.until operator(pg_catalog.>) pg_catalog.statement_timestamp()
