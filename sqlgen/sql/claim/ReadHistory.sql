-- Reads the identity of the server's history. $1 boolean: whether to store a marker if there is none.
--
-- Columns: history bigint, NULL on a standby and without a marker.
select {schema}.history_id($1::boolean) as history
