-- Cancels the batch with the handle $1 text, giving running members $2 bigint microseconds. Columns: members bigint, the
-- number of members that are to be cancelled.
select {schema}.cancel_batch($1, make_interval(secs => $2::bigint / 1e6)) as members
