-- Whether the registration p has the body of a pruned job that can be restored. A leader before v063 may have expired a job's needs or
-- steps: it would then not wait for its parents, or repeat its effects.
(p.body is not null or p.kept_body is not null)
     and (coalesce(p.body, p.kept_body) -> 'payload' ->> 'tracked' <> 'after'
          or exists (select from {schema}.needs n where n.job_id = p.job_id and n.gates offset 0))
     and (p.kept_body -> 'has_steps' is distinct from 'true'
          or exists (select from {schema}.promises s where s.job_id = p.job_id and s.name > '' offset 0))
     and not exists (select from {schema}.done_entries d where d.job_id = p.job_id and d.state in ('failed', 'cancelled') offset 0)
