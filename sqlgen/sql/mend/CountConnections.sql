-- Counts the connections of each role, database and application.
select usename, datname, application_name, state, count(*) from pg_stat_activity where datname is not null group by 1, 2, 3, 4 order by 5 desc;
