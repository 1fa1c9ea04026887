-- Moves due jobs to fresh positions in their lanes; rows locked by another promotion are skipped.
--
-- If more than $limit jobs are due, each lane with due jobs gets an equal share, so that one lane's backlog delays no other
-- lane. If there are more such lanes than $limit, those with the oldest jobs get one job each. The oldest other jobs fill what
-- remains. Both parts take a lane's jobs in run_at order.
--
-- Rows are deleted by ctid, which can't change while this transaction has them locked. Bounds and limits are hidden from
-- the planner, so that whatever the statistics say, it expects few rows and reads an index in order instead of sorting
-- the backlog. The statement is planned each time: a plan made while nothing is deferred would later read a hundred
-- thousand rows for each promoted one.
--
-- @param $limit bigint: jobs at most.
-- @return job_id bigint, lane_id bigint: in the order of their new positions.
with recursive {first_deferred},
-- Empty, and `heads` is not read, unless there is a backlog.
lanes as materialized (
  select h.lane_id
    from heads h
   where h.run_at <= now()
     and (select true
            from {schema}.deferred_jobs c
           where c.run_at between (select '-infinity'::timestamptz) and (select now())
           order by c.run_at, c.job_id
          offset (select $limit::bigint)
           limit 1)
   order by h.run_at, h.job_id
   limit $limit
),
-- A share is read without a condition on run_at, which the other index could serve by reading the whole backlog.
shares as materialized (
  select c.ctid as place
    from {schema}.deferred_jobs c
   where c.ctid = any (array(
           select s.ctid
             from lanes l
            cross join lateral (
              select d.ctid, d.run_at
                from {schema}.deferred_jobs d
               where d.lane_id > 0 and d.lane_id between l.lane_id and l.lane_id
               order by d.lane_id, d.run_at, d.job_id
               limit $limit / (select count(*) from lanes)) as s
            where s.run_at <= now()))
     for update skip locked
),
oldest as materialized (
  select c.ctid as place
    from {schema}.deferred_jobs c
   where c.run_at between (select '-infinity'::timestamptz) and (select now()) and c.ctid not in (select place from shares)
   order by c.run_at, c.job_id
   limit $limit - (select count(*) from shares)
     for update skip locked
),
due as materialized (
  delete from {schema}.deferred_jobs d
   where d.ctid = any (array(select place from shares union all select place from oldest))
  returning d.*
),
{append_promoted}
