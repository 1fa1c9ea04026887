-- Reads what LockCopiedKeys.sql would find, without taking locks. The mode of a key makes no difference here.
--
-- @param $jobs bigint[], $keys bytea[]
-- @return {RetakeKeys}
with wanted as (
  select w.job_id, w.unique_key, 1 as unique_states from unnest($jobs::bigint[], $keys::bytea[]) as w (job_id, unique_key)
),
{wanted_keys}
