-- Tables that must have rows and have none, as after TRUNCATE of all tables or a restore without data.
select 'queue_ring_state' where not exists (select from {schema}.queue_ring_state)
 union all
select 'queue_ring_slots' where not exists (select from {schema}.queue_ring_slots)
 union all
select 'lease_ring_state' where not exists (select from {schema}.lease_ring_state)
 union all
select 'lease_ring_slots' where not exists (select from {schema}.lease_ring_slots)
 union all
select 'claim_ring_state' where not exists (select from {schema}.claim_ring_state)
 union all
select 'claim_ring_slots' where not exists (select from {schema}.claim_ring_slots)
 union all
select 'dead_letter_ring_state' where not exists (select from {schema}.dead_letter_ring_state)
 union all
select 'dead_letter_ring_slots' where not exists (select from {schema}.dead_letter_ring_slots)
 union all
select 'terminal_count_trust' where not exists (select from {schema}.terminal_count_trust)
 union all
select 'activations' where not exists (select from {schema}.activations)
 union all
-- Not in a copy that has the jobs without this row.
select 'schema_home' where not exists (select from {schema}.schema_home)
   and not exists (select from {schema}.ready_entries) and not exists (select from {schema}.deferred_jobs)
