-- Whether the body `r` meets a selection's conditions on content. Every scan uses this predicate. A condition that is NULL selects
-- all jobs, and the planner removes it.
--
-- A job carries its key only if a retry must take it again, so the key's newest job matches too.
--
-- @param $state text, $has_content boolean
-- @param $hint_name text, $hint_text text: if the args satisfy $path, this argument contains this text, which is far cheaper to
--   test.
-- @param $path text: a jsonpath that the args satisfy.
-- @param $tag text
-- @param $digest bytea, $key text: a unique key of a known kind, and one of any kind.
-- @param $word text, $word_path text: a tag or unique key, unless the args satisfy the jsonpath.
-- @param $group text: a group of $queue; the array has its limits read once.
-- @param $text text: a part of the args, outside the random part of handles and signal tokens.
-- @param $reason text: see leaf/reason.sql.
-- @param $hidden_kinds text[]: these never match.
-- @param $try_error text: a part of a failed try's error, which follows its step's name. OFFSET keeps the planner from reading all
--   promises.
-- @param $own_error text: a part of the last error, before any quote.
(case when not $has_content::boolean then true
      when $hint_name::text is not null and (strpos(r.args ->> $hint_name, $hint_text::text) > 0) is not true then false
      else r.kind <> all ($hidden_kinds::text[])
       and ($path::text is null or r.args @@ $path::jsonpath)
       and ($tag::text is null or r.payload -> 'tags' @> jsonb_build_array($tag))
       and ($reason::text is null or $state::text in ('scheduled', 'available')
            and strpos(regexp_replace({reason}, {hidden_error}, E'\\1'), $reason) > 0)
       and ($own_error::text is null
            or strpos(regexp_replace(r.payload #>> '{errors,-1,error}', {child_error}, E'\\1'), $own_error) > 0
            or strpos(regexp_replace(r.payload #>> '{errors,-1,detail}', {child_error}, E'\\1'), $own_error) > 0)
       and ($digest::bytea is null or r.unique_key = $digest
            or r.job_id = any (array(select j.job_id from (select $digest::bytea) as d (digest) join {schema}.job_keys j on {is_row_of_key})))
       and ($key::text is null or r.unique_key = any (array(select k.digest from {named_keys} as k where k.key = $key))
                               or r.job_id = any (array(select k.holder from {named_keys} as k where k.key = $key)))
       and ($word::text is null or r.payload -> 'tags' @> jsonb_build_array($word) or r.args @@ $word_path::text::jsonpath
                                or r.unique_key = any (array(select k.digest from {named_keys} as k where k.key = $word))
                                or r.job_id = any (array(select k.holder from {named_keys} as k where k.key = $word)))
       and ($group::text is null
            or (select f.group_name
                  from unnest(array(select q from {schema}.queue_limits q where q.queue = $queue::text and q.group_by is not null)) as k
                 cross join {flow_keys}
                 limit 1) = $group)
       and ($text::text is null or strpos(r.args::text, $text) > 0
            and strpos(regexp_replace(r.args::text, '((job|batch|signal)_[0-9]+_)[0-9a-fA-F]{32}', E'\\1', 'g'), $text) > 0)
       and ($try_error::text is null
            or exists (select from {schema}.promises tried
                        where tried.job_id = r.job_id and tried.name like '%' || chr(31) || '% end'
                          and strpos(regexp_replace(format('step "%s": %s', split_part(tried.name, chr(31), 1),
                                                           coalesce(tried.value #>> '{failed,error}', tried.value #>> '{unknown,error}')),
                                                    {hidden_error}, E'\\1'), $try_error) > 0
                       offset 0))
  end is true)
