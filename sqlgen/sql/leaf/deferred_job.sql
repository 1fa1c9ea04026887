-- Finds the deferred job $job.
-- Statements delete the row by the ctid found here. That is safe because Awa never updates this table; after a concurrent manual
-- UPDATE they find nothing, as if the job had moved.
from {deferred_by_id} where d.job_id between $job and $job order by d.job_id limit 1
