-- Generated from sqlgen/sql/leaf/deferred_by_id.sql by `AWA_UPDATE_DOCS=1 cargo test -p awa-sqlgen --lib cached`. Do not edit.
    {schema}.deferred_jobs d cross join pg_catalog.generate_series(d.job_id, d.job_id)
