-- Ends the pause of a queue. $1 text: the queue, empty for the pause of all queues.
-- Names are qualified, because this may run under a caller's search path.
--
-- Columns as for ReadPauses, in one row or none if there was no pause, or it was over.
with ended as (
  delete from {schema}.pauses where queue operator(pg_catalog.=) $1 returning *
)
select {pause} from ended p where p.until operator(pg_catalog.>) pg_catalog.statement_timestamp()
