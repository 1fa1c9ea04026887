-- As StoreRetention.sql, with `completed` for $1.
-- Columns: as those of StoreRetention.
{store_retention}
