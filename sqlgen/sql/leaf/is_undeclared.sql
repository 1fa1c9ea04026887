-- Whether workers fire the schedule `s` although their code no longer declares it. A worker of any release that still declares
-- it takes it over at its next poll, which a longer heartbeat timeout delays.
coalesce(s.undeclared_at >= s.declared_at
         and not exists (select from {schema}.workers w where w.worker_id = s.worker_id)
         and s.undeclared_at < statement_timestamp() - interval '120 s' - interval '0.000001 s' * (
               select max(coalesce(w.lease_us, 0)) from {schema}.workers w where w.fires_schedules), false)
