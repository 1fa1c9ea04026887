-- Reads a page of the needs of some jobs and batches, or on them.
--
-- @param {page_of_needs}
-- @return {page_of_needs}
{page_of_needs}
