-- Sets when the registrations $1 bigint[] are next reviewed: $2 timestamptz[].
update {schema}.promises p
   set check_at = ($2::timestamptz[])[array_position($1::bigint[], p.job_id)]
 where p.job_id = any ($1::bigint[]) and p.name = ''
