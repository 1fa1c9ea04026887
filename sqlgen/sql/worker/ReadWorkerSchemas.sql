-- Reads the schema version of each worker's release. The two releases that record none differ in their protocol.
-- Columns, by worker: worker_id bigint, schema_version int, is_excluded bool.
select w.worker_id, coalesce(w.schema_version, case when w.protocol is null then 44 else 53 end) as schema_version,
       w.protocol is null and exists (select from {schema}.activations) as is_excluded
  from {schema}.workers w
 order by w.worker_id
