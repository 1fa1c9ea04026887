-- The digests of $key and $word as unique keys of the kind r.kind, and the newest job of each and of its periods.
(select t.key, d.digest, j.job_id as holder
   from (values ($key::text), ($word::text)) as t (key)
  cross join lateral (select sha256(convert_to(r.kind || chr(10) || t.key, 'UTF8')) as digest) as d
   left join lateral (select j.job_id from {schema}.job_keys j where {is_row_of_key} offset 0) as j on true)
