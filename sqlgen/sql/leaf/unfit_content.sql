-- Whether the job `r` lacks the tag {wanted_tag}, is not in the group {wanted_group} of the queue $1, or its args lack the text
-- {wanted_args} or don't satisfy the jsonpath {wanted_path}. All are constant NULLs except in SearchJobs. The array has the
-- queue's limits read once, not for each job.
-- The random part of handles and signal tokens is not searched; the regular expression
-- that removes it runs only on args that contain the text.
({wanted_tag} is not null and (r.payload @> jsonb_build_object('tags', jsonb_build_array({wanted_tag}))) is not true
 or {wanted_path} is not null and (r.args @@ {wanted_path}::jsonpath) is not true
 or case when {wanted_group} is null then false
         when not {has_groups} then true
         else (select f.group_name
                 from unnest(array(select q from {schema}.queue_limits q where q.queue = $1)) as k
                cross join {flow_keys}
                limit 1) is distinct from {wanted_group} end
 or case when {wanted_args} is null then false
         when strpos(r.args::text, {wanted_args}) = 0 then true
         else strpos(regexp_replace(r.args::text, '((job|batch|signal)_[0-9]+_)[0-9a-fA-F]{32}', E'\\1', 'g'), {wanted_args}) = 0 end)
