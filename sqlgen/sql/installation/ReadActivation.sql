-- Columns: activated boolean.
select exists (select from {schema}.activations) as activated
