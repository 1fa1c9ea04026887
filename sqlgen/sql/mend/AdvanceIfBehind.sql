-- Advances a sequence that is still behind its rows, so that it never goes back. The leader's repair takes the same lock.
with ring as materialized (select from {schema}.queue_ring_state for update) select setval({sequence}, {target}) from ring where coalesce(pg_sequence_last_value({sequence}), nextval({sequence}) - 1) < {needed};
