-- The columns of a job that waits, f: a row of ready_entries. Turns args and payload into text, once. A compressed row
-- may be a hundred times as long as it is stored (H86), so these columns stand in a materialized CTE, which computes a
-- row only when somebody reads it, and whose readers stop after the rows that the claim takes (leaf/cut.sql).
f.ready_slot, f.ready_generation, f.lane_seq, f.job_id, f.run_lease, f.attempt, f.max_attempts, f.run_at,
         f.created_at, f.kind, f.args::text as args, f.payload::text as payload
