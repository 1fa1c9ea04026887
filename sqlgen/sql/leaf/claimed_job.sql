-- The columns of a claimed job after its part: f, a row of `found`.
f.lane_seq, nullif(f.job_id, f.lane_seq), nullif(f.run_lease + 1, 1), nullif(f.attempt + 1, 1)::smallint,
       f.max_attempts, f.run_at, nullif(f.created_at, f.run_at), null::int, f.kind, f.args, f.payload
