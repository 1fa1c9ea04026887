-- Finds the rows of retryable history that the parameters name, in any slot: `wanted`, with the row's body if it has one. The first
-- three conditions are always true, and no position is taken twice: with LIMIT they make the planner expect one row and probe for
-- each, whatever its estimate of the children's size.
--
-- @param $jobs bigint[], $lanes bigint[], $positions bigint[]: of each row.
wanted as materialized (
  select d.ready_slot, d.ready_generation, d.lane_id, d.lane_seq, d.job_id, b.*
    from (select distinct named.* from unnest($jobs::bigint[], $lanes::bigint[], $positions::bigint[]) as named (job_id, lane_id, lane_seq)
           where named.job_id >= 0 and named.lane_id >= 0 and named.lane_seq >= 0) as n
   cross join lateral (select d.*
                         from {schema}.done_entries d
                        where d.job_id = n.job_id and d.lane_id = n.lane_id and d.lane_seq = n.lane_seq
                        limit 1) as d
    left join lateral {body} on true
)
