update plain_jobs set state = 'completed', finalized_at = now(), result = to_jsonb(($2::bigint[])[array_position($1::bigint[], id)])
 where id = any ($1::bigint[]) and state = 'running'
