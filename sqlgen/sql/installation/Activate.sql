-- Activates the installation, unless it is activated already. Fails with AWA10 while older programs run.
--
-- Columns: a void.
select {schema}.activate()
