-- Generated from sqlgen/sql/leaf/is_deliberate.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    (p.secret is not null and coalesce(p.outcome, 'cancelled') = 'cancelled'
     and coalesce((select q.verb = 'cancel' from {schema}.requests q
                    where q.job_id = p.job_id and coalesce(q.is_deliberate, q.verb = 'retry')
                    order by q.request_id + 0 desc limit 1), p.is_deliberate, false))
