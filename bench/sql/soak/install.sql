-- Tables for producers and handlers, who write in transactions of their own, and the publication that the audit reads.
create schema soak;
create table soak.ordered (job bigint not null);
create table soak.handled (job bigint not null, attempt smallint not null, succeeds boolean not null);
create table soak.versions (key bigint primary key, version bigint not null);
create table soak.applied (job bigint not null);
create table soak.observed (job bigint not null, observation text not null);
create publication soak for table
  soak.ordered, soak.handled, soak.versions, soak.applied, soak.observed,
  awa.promises, awa.needs, awa.watches, awa.wake_ups, awa.failure_hooks,
  awa.queue_lanes, awa.ready_entries, awa.ready_tombstones, awa.deferred_jobs,
  awa.lease_claim_batches, awa.lease_claims, awa.lease_claim_closure_batches, awa.lease_claim_closures,
  awa.receipt_completion_batches, awa.receipt_completion_tombstones, awa.done_entries,
  awa.queue_terminal_rollups;
