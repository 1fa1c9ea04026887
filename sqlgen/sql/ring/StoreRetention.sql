-- Stores or removes one retention, under LockRetention. The commit is flushed even if the role's synchronous_commit is off.
--
-- $1 text: `failed` or `dead_letter`. $2 bigint: microseconds, or NULL to remove the value.
-- $3 boolean: whether a longer stored value stays.
-- Columns: exact boolean, true; and a setting.
{store_retention}
