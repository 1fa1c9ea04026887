-- Recomputes the folded counters from done_entries (R026-26). Runs after ExcludeCounters and before
-- pending deltas are truncated. Counters without rows are deleted, so none of them is 0; this small
-- table is updated in place and left to vacuum. Also deletes all summaries.
--
-- @return rows bigint: of done_entries.
-- @return sum bigint: of the counters written.
-- @return {miscounted}: of the counters as they were.
with counted as materialized (
  select d.ready_slot, d.lane_id, {counter_bucket} as counter_bucket, d.state, count(*) as count
    from {schema}.done_entries d
   group by 1, 2, 3, 4
), found as (
  select n.lane_id, n.state, n.count as n from counted n
), told as (
  select d.lane_id, d.state, d.delta as n from {schema}.queue_terminal_count_deltas d
   union all
  select c.lane_id, c.state, c.count from {schema}.queue_terminal_live_counts c
), {miscounted}, dropped as (
  delete from {schema}.queue_terminal_live_counts c
   where not exists (select from counted n
                      where n.ready_slot = c.ready_slot and n.lane_id = c.lane_id
                        and n.counter_bucket = c.counter_bucket and n.state = c.state)
), unsummarized as (
  delete from {schema}.completion_summaries
), written as (
  insert into {schema}.queue_terminal_live_counts (ready_slot, counter_bucket, lane_id, state, count)
  select ready_slot, counter_bucket, lane_id, state, count
    from counted
   order by ready_slot, lane_id, counter_bucket, state
  on conflict (ready_slot, lane_id, counter_bucket, state) do update set count = excluded.count
  returning count
)
select (select count(*) from {schema}.done_entries) as rows,
       (select coalesce(sum(count), 0)::bigint from written) as sum, m.*
  from miscounted m
