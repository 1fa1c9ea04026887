-- The low bound of the lane k.lane_id, for leaf/spent_above.sql. A claimer that knows nothing yet starts from the newest
-- evidence instead of reading all of it: see leaf/unclaimed.sql.
case when k.low > 0 then k.low
     else (select coalesce(max(e.spent_to), 0)
             from (select e.spent_to
                     from {schema}.ready_claim_attempt_batches{in_slot} e
                    where e.lane_id = k.lane_id
                    order by e.last_seq desc
                    limit 8) as e) end
