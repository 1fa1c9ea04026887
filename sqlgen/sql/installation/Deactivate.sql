-- Removes the activation, unless a feature is in use. Fails with lock_not_available (55P03) if a transaction that uses a
-- feature stays open.
--
-- Columns: was_activated boolean; features text[] and uses bigint[], the blockers by name.
select d.was_activated, d.features, d.uses from {schema}.deactivate() as d
