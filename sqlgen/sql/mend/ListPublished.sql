-- Lists the tables of a publication.
select schemaname, tablename from pg_publication_tables where pubname = {name} order by 1, 2;
