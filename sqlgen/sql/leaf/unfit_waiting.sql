-- Whether the unfinished job `r` fails a selection's conditions on its kind, last error or enqueue time. A condition that is NULL
-- selects all jobs, and a result of NULL stands for a job that fits. The scan applies $queue.
-- Parameters: queue kind error since until
(r.kind <> $kind or r.created_at < $since or r.created_at > $until or strpos(coalesce(r.payload #>> '{errors,-1,error}', ''), $error) = 0)
