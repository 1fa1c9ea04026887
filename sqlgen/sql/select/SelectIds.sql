-- The ids that a variant of ListJobs.sql lists.
--
-- Parameters: {unfit_waiting} {fits_content} low high limit
-- Columns: job_id bigint.
select j.job_id from ({inner}) as j order by j.job_id {order}
