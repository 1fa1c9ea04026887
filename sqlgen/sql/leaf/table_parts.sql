-- The relations that TRUNCATE locks with the table `c`, a row of pg_class: itself, its TOAST table, and the indexes of both.
-- A vacuum locks a TOAST table without its owner. After JOIN LATERAL.
unnest(array[c.oid, nullif(c.reltoastrelid, 0)]
       || array(select i.indexrelid from pg_index i where i.indrelid in (c.oid, c.reltoastrelid))) as part (oid)
