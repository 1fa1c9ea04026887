-- Whether the body `r` meets the conditions of FindJobs.sql; it may be NULL for false. All are text, and NULL where there is none.
--
-- $4: the queue. $5: the kind. $6 and $7: the name of an argument, and a text that its value contains. $8: a jsonpath that the
-- args satisfy. $9: a tag. $10: a unique key. $11: a tag or unique key, unless the args satisfy the jsonpath $12.
-- $13 text[]: kinds that never match.
(case when $6::text is not null and (strpos(r.args ->> $6, $7::text) > 0) is not true then false
      else ($4::text is null or r.lane_id = any (array(select l.lane_id from {schema}.queue_lanes l where l.queue = $4)))
       and ($5::text is null or r.kind = $5) and r.kind <> all ($13::text[])
       and ($8::text is null or r.args @@ $8::jsonpath)
       and ($9::text is null or r.payload -> 'tags' @> jsonb_build_array($9))
       and ($10::text is null or r.unique_key = any (array(select k.digest from keys k where k.key = $10))
                              or r.job_id = any (array(select k.holder from keys k where k.key = $10)))
       and ($11::text is null or r.unique_key = any (array(select k.digest from keys k where k.key = $11))
                              or r.job_id = any (array(select k.holder from keys k where k.key = $11))
                              or r.payload -> 'tags' @> jsonb_build_array($11) or r.args @@ $12::text::jsonpath) end)
