-- Finds the sealed slots that are worth summarising, or summarising again. That takes $blocks_min blocks of compact successes,
-- and a block for each lane: with more lanes, checking their summaries would cost as much as reading the rows.
--
-- A summary that was made under a pinned horizon is checked against much evidence, so it is replaced once its lane has settled.
--
-- @param $blocks_min bigint
-- @return slot int: ascending.
with {summarized_slots},
{claimed_pairs},
{summaries},
due as materialized (
  select s.slot,
         pg_relation_size(to_regclass(format('%I.%I', {schema_name}, 'receipt_completion_batches_' || s.slot)))
           / current_setting('block_size')::bigint as blocks
    from {schema}.queue_ring_slots s
   where s.slot >= 0 and s.slot < 1000000 and s.state = 'sealed'
     and (s.slot <> all ((select slots from current_slots)::int[])
          or s.slot = any (array(select l.slot from summaries l where case when l.evidence > 64 then l.spent_to < {spent_to} end)))
     and (select t.trusted from {schema}.terminal_count_trust t where t.{heap_scan})
)
select d.slot
  from due d
 where case when d.blocks >= $blocks_min then
         (with recursive lanes (lane_id, n) as (
            select -1::bigint, 0
             union all
            select e.lane_id, l.n + 1
              from lanes l
             cross join lateral (select e.lane_id
                                   from {schema}.ready_claim_attempt_batches e
                                  where e.ready_slot = d.slot and e.lane_id > l.lane_id
                                  order by e.lane_id
                                  limit 1) as e
             where l.n <= d.blocks
          )
          select max(n) from lanes) <= d.blocks end
 order by d.slot
