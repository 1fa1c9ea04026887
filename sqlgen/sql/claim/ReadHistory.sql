-- Reads the identity of the server's history.
--
-- @param $creates boolean: whether to store a marker if there is none.
-- @return history bigint: NULL on a standby and without a marker.
select {schema}.history_id($creates::boolean) as history
