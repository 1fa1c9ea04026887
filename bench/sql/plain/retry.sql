update plain_jobs set state = 'available', error = $2, run_at = now() + make_interval(secs => $3)
 where id = any ($1) and state = 'running'
