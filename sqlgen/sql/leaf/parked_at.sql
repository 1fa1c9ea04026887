-- The run_at of parked jobs (core: flow::PARKED_AT).
'10000-01-01 00:00:00+00'::timestamptz
