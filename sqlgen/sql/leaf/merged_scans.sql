-- Merges the pages of several variants of ListJobs.sql. The planner computes every column of a union, so each arm selects only the
-- {columns} that are needed.

-- [all]
select {columns} from ({scan}) as j
{others}
 order by job_id {order}
 limit $limit

-- [other]
 union all
select {columns} from ({scan}) as j
