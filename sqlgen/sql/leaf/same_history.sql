-- False if FenceClaims.sql named the claim b with another time: the caller's receipts then come from a history that a
-- failover lost, and b only reuses their ids.
coalesce(((select nullif(current_setting('awa.claims', true), '')::jsonb) -> b.batch_id::text)::numeric
                  = extract(epoch from b.claimed_at) * 1000000, true)
