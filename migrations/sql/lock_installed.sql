-- The same for a schema that has an installation: a lock that takes rights to the table, and that its readers don't notice.
lock table {schema}.schema_migrations in share row exclusive mode
