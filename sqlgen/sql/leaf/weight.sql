-- Estimates the length of r's args and payload as text, without reading them. A compressed value may be a hundred times as
-- long as it is stored (H86).
(pg_column_size(r.args)::bigint * case when pg_column_compression(r.args) is null then 1 else 100 end
 + coalesce(pg_column_size(r.payload)::bigint * case when pg_column_compression(r.payload) is null then 1 else 100 end, 0))
