-- Whether the deferred job d is suspended: its watch has its run lease. Only a snoozed job or a dependent job, which is
-- stored with the latest possible time, can be. That test comes first, so that scheduled jobs cost no probe.
(d.state = 'scheduled' and (d.attempted_at is not null or d.run_at > '9999-12-31 00:00:00+00') and d.flow_queue is null
 and exists (select from {schema}.watches w where w.job_id = d.job_id and w.run_lease = d.run_lease offset 0))
