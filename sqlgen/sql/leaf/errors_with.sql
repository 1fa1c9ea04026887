-- The payload's member `errors` after the attempt `p` of the ready row `r` has ended with `told.error`: its last $errors_kept errors.
--
-- An error is stored with its attempt, its time, `ms`, the milliseconds since the claim, and the members of `told.details`.
jsonb_build_object('errors', jsonb_path_query_array(
  case when jsonb_typeof(r.payload -> 'errors') = 'array' then r.payload -> 'errors' else '[]' end
  || jsonb_build_array(jsonb_build_object(
       'attempt', p.attempt, 'error', told.error, 'ms', floor(extract(epoch from clock.instant - p.claimed_at) * 1000),
       'at', to_char(clock.instant at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')) || coalesce(told.details, '{}')),
  'lax $[last - $"kept" + 1 to last]', jsonb_build_object('kept', $errors_kept::bigint)))
