-- Reads when the next deferred job is due.
--
-- @return {next_due}
{next_due}
