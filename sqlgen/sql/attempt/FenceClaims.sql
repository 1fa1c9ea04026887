-- Takes fences as Fence.sql does, and tells the transaction's later statements when each claim was made
-- (leaf/same_history.sql). Reads no table.
--
-- $1 int[]: see Fence.sql. $2 text: a JSON object that maps batch ids to microseconds since 1970.
{fence},
       set_config('awa.claims', $2::text, true)
