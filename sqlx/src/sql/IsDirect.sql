-- Whether the backend was started for this client. sqlx sends both settings in its startup message, which a pooler
-- does not forward.
select pg_catalog.count(*) operator(pg_catalog.=) 2
  from pg_catalog.pg_settings s
 where s.name operator(pg_catalog.=) any (array['DateStyle', 'extra_float_digits'])
   and s.source operator(pg_catalog.=) 'client'
