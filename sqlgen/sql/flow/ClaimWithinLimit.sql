-- A whole claim of a limited queue without groups or ordering, after LockLanes.sql. See migrations/sql/limited_claim.sql for the
-- parameters and the columns.
select * from {schema}.claim_within_limit($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17)
