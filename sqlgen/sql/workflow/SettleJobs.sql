-- Stores the outcomes of distinct jobs or batches, and appends a wake-up.
--
-- $1 bigint[]: their ids. $2 bigint[]: run leases. $3 text[]: outcomes. $4 jsonb[]: results, or errors as JSON strings.
select {schema}.settle_jobs($1, $2, $3, $4)
