-- Checks for watches on the results of $jobs. It must run after the results are committed: a watch that it misses then commits
-- later, and that watch's own wake-up sees the result.
--
-- @param $jobs bigint[]
-- @return is_watched boolean, is_among_others boolean
select exists (select from {schema}.watches w where w.on_job = any ($jobs::bigint[]) and w.on_name = '') as is_watched,
       exists (select from {schema}.watches w where w.other_jobs && $jobs) as is_among_others
 where {is_read_committed} and (select {is_writable})
