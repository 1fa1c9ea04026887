-- Copies jobs in, in binary format: columns as named. Position, run_at and created_at come by default.
-- The rows' data, in COPY's own format, is built in render/jobs.rs.
copy {schema}.ready_entries (ready_slot, max_attempts, ready_generation, lane_id, kind, args, payload)
from stdin (format binary)
