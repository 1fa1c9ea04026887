-- Whether workers fire the schedule `s` although their code no longer declares it. A worker of any release that still declares
-- it takes it over at its next poll, which a longer heartbeat timeout delays.
coalesce(s.undeclared_at operator(pg_catalog.>=) s.declared_at
         and not exists (select from {schema}.workers w where w.worker_id operator(pg_catalog.=) s.worker_id)
         and s.undeclared_at operator(pg_catalog.<) (
               select pg_catalog.statement_timestamp() operator(pg_catalog.-) interval '120 s'
                      operator(pg_catalog.-) (interval '0.000001 s' operator(pg_catalog.*) pg_catalog.max(coalesce(w.lease_us, 0)))
                 from {schema}.workers w where w.fires_schedules), false)
