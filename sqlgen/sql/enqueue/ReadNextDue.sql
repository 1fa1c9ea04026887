-- Reads when the next deferred job is due. Columns: see leaf/next_due.sql.
{next_due}
