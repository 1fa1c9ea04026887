-- v059: changes no table, but programs now rely on functions that reject read-only servers and tolerate margins on sequences.
--
-- The count of truncations advances in large steps from now on, so that a margin on its sequence is not taken for a damaged dump.
-- A dump that is damaged keeps its evidence.
update {schema}.truncations t
   set count = (t.count / 1299709 + 1) * 1299709
 where t.count % 1299709 <> 0
   and t.count >= pg_catalog.pg_sequence_last_value(pg_catalog.format('%I.truncations_seq', {schema_name})::pg_catalog.regclass);
