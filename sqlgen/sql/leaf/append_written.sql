-- Appends the deltas of the rows `written` to retryable history (R026-22).
appended as (
  insert into {schema}.queue_terminal_count_deltas
         (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
  select d.ready_slot, {counter_bucket}, d.ready_generation, d.lane_id, 1, d.state from written d
)
