-- Stores jobs as EnqueueDeferred does, and computes their run times. Stores none if any is already due.
-- $1 bigint[]: lanes. $2 text[]: kinds. $3 jsonb[]: args. $4 smallint[]: attempts given.
-- $5 jsonb[]: payloads or NULL. $6 timestamptz[]: fixed run times or NULL. $7 bigint[]: delays in microseconds.
--
-- Columns: job_id bigint; ascending is the order of the jobs. xid bytea.
insert into {schema}.deferred_jobs (lane_id, run_at, kind, args, max_attempts, payload)
-- A deleted lane becomes NULL, which the table refuses: an error, not a lost job.
select case when {has_lanes} then j.lane_id end,
       coalesce(j.run_at, pg_catalog.statement_timestamp()
                operator(pg_catalog.+) (j.delay_us::pg_catalog.float8 operator(pg_catalog.*) interval '1 microsecond')),
       j.kind, j.args, j.max_attempts, j.payload
  from unnest($1::bigint[], $2::text[], $3::jsonb[], $4::smallint[], $5::jsonb[], $6::timestamptz[], $7::bigint[])
       with ordinality as j (lane_id, kind, args, max_attempts, payload, run_at, delay_us, place)
 where (select pg_catalog.bool_and(coalesce(d.run_at operator(pg_catalog.>) pg_catalog.statement_timestamp(),
                                            d.delay_us operator(pg_catalog.>) 0::bigint))
          from rows from (pg_catalog.unnest((select $6::timestamptz[])), pg_catalog.unnest((select $7::bigint[]))) as d (run_at, delay_us))
 order by j.place
returning job_id, pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid
