-- Counts the claims of the claim ring's slot, open or closed. It counts rows, each of which holds
-- up to 4096 attempts.
--
-- @return claims bigint
select (select count(*) from {schema}.lease_claim_batches_{slot})
     + (select count(*) from {schema}.lease_claims_{slot}) as claims
