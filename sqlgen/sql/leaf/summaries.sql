-- The summary of each of `pairs (slot, generation, lane_id)`, and whether it still holds. A job completes only after a claim,
-- and any later claim adds evidence above `spent_to`. A lane without a summary must have no evidence in the slot at all.
summaries as materialized (
  select p.slot, p.lane_id, m.spent_to, m.evidence, m.completed, m.newest_at,
         coalesce(m.evidence, 0) = (select count(*)
                                      from (select from {schema}.ready_claim_attempt_batches e
                                             where e.ready_slot = p.slot and e.lane_id = p.lane_id
                                               and e.last_seq > coalesce(m.spent_to, 0)
                                             order by e.last_seq
                                             limit coalesce(m.evidence, 0) + 1) as e) as holds
    from pairs p
    left join lateral (select m.*
                         from {schema}.completion_summaries m
                        where m.ready_slot = p.slot and m.lane_id = p.lane_id and m.ready_generation = p.generation
                       offset 0) as m on true
),
current_slots as materialized (
  select array(select slot from summarized_slots except select slot from summaries where not holds) as slots
)
