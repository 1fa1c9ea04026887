-- v056: manual retries of workflows, children, strict batches and addresses (docs/internals/promises.md). Additive: older
-- programs ignore these columns, and the functions that they call maintain them.

alter table {schema}.promises
  -- The outcome of a job or batch that is being retried. Its `outcome` is NULL again, so others wait for the new one.
  add column if not exists earlier_outcome text collate "C",
  -- The job or batch whose outcome a wait copies, or that a step has spawned.
  add column if not exists awaited bigint,
  -- True for a batch that fails unless all its members succeed.
  add column if not exists is_strict boolean,
  -- A dependant that was cancelled because of its parents: what a retry needs once its row of history is pruned.
  add column if not exists body jsonb,
  add column if not exists enqueued_at timestamptz,
  -- The name under which senders know a signal.
  add column if not exists address text collate "C";
create unique index if not exists promises_by_address on {schema}.promises (address) where address is not null;

-- `attached` or `detached` if job_id has spawned on_job.
alter table {schema}.needs add column if not exists child text collate "C";
