-- Rows that sequential scans read and entries that index scans returned, in all ring tables, per completed job.
select (sum(t.seq_tup_read) + sum((select sum(i.idx_tup_read) from pg_stat_user_indexes i where i.relid = t.relid)))::float8
       / (select sum(b.completed_count) from awa.receipt_completion_batches b)
  from pg_stat_user_tables t
  join pg_class c on c.oid = t.relid and c.relispartition
