-- Whether the job r has expired without ever being claimed. Its worker then cancels it without asking what it has stored.
-- The worker compares with the time of the claim, which is later than that of this statement.
(r.run_lease = 0 and r.payload ? 'expires_in_us'
 and jsonb_typeof(r.payload -> 'expires_in_us') = 'number'
 and r.payload -> 'expires_in_us' <= to_jsonb(extract(epoch from statement_timestamp() - r.created_at) * 1000000)
 and coalesce(r.payload -> 'expires_at_us' <= to_jsonb(extract(epoch from statement_timestamp()) * 1000000), true)) is true
