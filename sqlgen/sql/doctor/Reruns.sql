-- Finds the jobs whose enqueue tokens begin with the eight bytes {prefix}, as those of one job's reruns do.
select distinct k.job_id as job
  from {schema}.job_keys k
 where k.key between decode('{prefix}', 'hex') and decode('{prefix}' || repeat('f', 48), 'hex') and k.job_id is not null
 order by k.job_id
 limit 10
