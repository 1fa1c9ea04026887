-- Takes fences as Fence.sql does, and tells the transaction's later statements when each claim was made
-- (leaf/same_history.sql). Reads no table.
--
-- @param $keys int[]: see Fence.sql.
-- @param $claim_times text: a JSON object that maps batch ids to microseconds since 1970.
{fence},
       set_config('awa.claims', $claim_times::text, true)
