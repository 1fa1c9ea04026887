-- Whether the job `r` lacks the tag {wanted_tag}, or its args the text {wanted_args}. Both are constant NULLs except in SearchJobs.
-- The random part of handles and signal tokens is not searched; the regular expression
-- that removes it runs only on args that contain the text.
({wanted_tag} is not null and (r.payload @> jsonb_build_object('tags', jsonb_build_array({wanted_tag}))) is not true
 or case when {wanted_args} is null then false
         when strpos(r.args::text, {wanted_args}) = 0 then true
         else strpos(regexp_replace(r.args::text, '((job|batch|signal)_[0-9]+_)[0-9a-fA-F]{32}', E'\\1', 'g'), {wanted_args}) = 0 end)
