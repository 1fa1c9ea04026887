-- Cancels the batch with the handle $batch, giving running members $grace_us microseconds.
--
-- @param $batch text, $grace_us bigint
-- @return members bigint: the number of members that are to be cancelled.
select {schema}.cancel_batch($batch, make_interval(secs => $grace_us::bigint / 1e6)) as members
