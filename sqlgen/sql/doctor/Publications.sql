-- Looks for publications that send changes of the rings under the parent tables' names. They omit truncations of partitions.
select distinct p.pubname::text as name
  from pg_publication p
  join pg_publication_tables t on t.pubname = p.pubname
  join pg_class c on c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relname = t.tablename
 where p.pubviaroot and t.schemaname = {schema_name} and c.relkind = 'p'
 order by 1
