-- Looks whether the installation is an unaccepted copy from a dump whose snapshot preceded a truncation (CountTruncation.sql).
select current_database() as database
 where {is_copy}
   and pg_sequence_last_value({truncations_seq}) > coalesce((select t.count from {schema}.truncations t), 0)
