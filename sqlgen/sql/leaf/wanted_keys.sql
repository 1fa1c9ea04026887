-- Selects the keys that a retry of `wanted (job_id, unique_key, unique_states)` needs, with their holders.
keyed as materialized (
  select w.job_id, w.unique_key as key from wanted w where {holds_again} is not null
),
taken as materialized (
  select h.key, h.job_id from {schema}.key_holders(array(select distinct k.key from keyed k)) as h
   union all
  select h.key, h.job_id
    from {schema}.key_holders(array(select j.key from {schema}.job_keys j
                                     where j.key = any (array(select k.key from keyed k)) and j.until = 'newest'), 'again') as h
)
select k.job_id, k.key, t.key is not null as is_taken, t.job_id as holder
  from keyed k
  left join taken t on t.key = k.key
 order by k.job_id
