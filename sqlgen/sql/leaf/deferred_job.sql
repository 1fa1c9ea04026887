-- Finds the deferred job $1. The range and the order force the primary key: if the table was analysed while empty, the index on
-- (run_at, job_id) looks as cheap, and would be read from end to end.
-- Statements delete the row by the ctid found here. That is safe because Awa never updates this table; after a concurrent manual
-- UPDATE they find nothing, as if the job had moved.
from {schema}.deferred_jobs d where d.job_id between $1 and $1 order by d.job_id limit 1
