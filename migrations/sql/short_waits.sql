-- A lock that a migration waits for is waited for by all who come after it: so it waits for a moment, and tries again
-- later. It gives up well within deadlock_timeout, or PostgreSQL would abort the other session of a deadlock. Until the
-- transaction or savepoint ends.
select pg_catalog.set_config('lock_timeout', least(300, greatest(20, s.setting::int / 3))::text, true)
  from pg_catalog.pg_settings s
 where s.name = 'deadlock_timeout'
