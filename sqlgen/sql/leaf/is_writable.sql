-- True, or fails with SQLSTATE 25006 on a read-only server, as a write would. Plain SQL cannot raise an error, so nextval does.
-- A standby's rows may be stale, and its snapshots omit open transactions.
case current_setting('transaction_read_only') when 'off' then true else nextval({position_seq}) is null end
