-- Why a worker deferred the waiting job `r` instead of running it, if that is how its last claim ended.
case when r.payload #>> '{snoozed,lease}' = r.run_lease::text then r.payload #>> '{snoozed,why}' end
