-- Reads the first needs of some jobs and batches, or on them. Columns: see leaf/page_of_needs.sql.
--
-- Parameters: {page_of_needs}
{page_of_needs}
