-- As ReadNextDue.sql, for a leader that checks whether it needs to begin a promotion.
--
-- @return {next_due}
{next_due}
 where {is_read_committed} and (select {is_writable})
