-- Generated from sqlgen/sql/leaf/is_suspended.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    (d.state = 'scheduled' and (d.attempted_at is not null or d.run_at > '9999-12-31 00:00:00+00') and d.flow_queue is null
     and exists (select from {schema}.watches w where w.job_id = d.job_id and w.run_lease = d.run_lease offset 0))
