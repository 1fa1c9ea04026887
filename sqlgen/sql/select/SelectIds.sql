-- The ids that one or more variants of ListJobs.sql list.
--
-- @param {ListJobs}
-- @return job_id bigint
select j.job_id from ({inner}) as j order by j.job_id {order}
