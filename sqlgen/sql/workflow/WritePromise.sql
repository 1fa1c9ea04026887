-- Stores a promise of a job unless it exists, if the attempt is open. Under the attempt's lock.
--
-- $1 int: the claim's slot. $2 bigint: the receipt. $3 timestamptz: the claim's time. $4 bigint: the job. $5 text: the name.
-- $6 text: the kind. $7 jsonb: a step's value. $8 bigint: microseconds to wait, or NULL. $9 text: the awaited handle, or NULL.
--
-- Columns: outcome text: `new`, `exists`, `ended` if the attempt is not open, or `unknown`; awaited text.
select {schema}.write_promise($1, $2, $3, $4, $5, $6, $7, $8, $9) as outcome, $9::text as awaited
 where {is_fenced}
