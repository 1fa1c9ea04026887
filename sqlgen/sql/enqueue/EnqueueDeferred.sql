-- Stores jobs until their run_at. By default the id comes from the sequence of positions; the state
-- is scheduled.
-- $1 bigint[]: lanes. $2 text[]: kinds. $3 jsonb[]: args. $4 smallint[]: attempts given.
-- $5 jsonb[]: payloads or NULL. $6 timestamptz[]: when they are due.
--
-- Columns: job_id bigint; ascending is the order of the jobs. xid bytea.
insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload)
-- A deleted lane becomes NULL, which the table refuses: an error, not a lost job.
select case when {has_lanes} then j.lane_id end, j.run_at, j.kind, j.args, j.max_attempts, j.payload
  from unnest($1::bigint[], $2::text[], $3::jsonb[], $4::smallint[], $5::jsonb[], $6::timestamptz[])
       with ordinality as j (lane_id, kind, args, max_attempts, payload, run_at, place)
 order by j.place
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
