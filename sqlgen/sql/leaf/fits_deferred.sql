-- Whether the deferred job `r` is in $state and is selected, whatever its queue.
case when r.state <> $state or r.flow_queue is not null or {unfit_waiting} then false
     when not {fits_content} then false
     else not (select {is_suspended} from (select r.job_id, r.state, r.attempted_at, r.run_at, r.run_lease, r.flow_queue) as d) end
