-- The ids that a variant of ListJobs.sql lists.
--
-- @param {ListJobs}
-- @return job_id bigint
select j.job_id from ({inner}) as j order by j.job_id {order}
