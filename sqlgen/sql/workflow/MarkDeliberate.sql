-- Records that somebody has asked to cancel the jobs $jobs, if they are tracked and are unfinished or cancelled.
--
-- @param $jobs bigint[]
update {schema}.promises p set is_deliberate = true
 where p.name = ''
   and p.job_id = any (array(
     select l.job_id from {schema}.promises l
      where l.job_id = any ($jobs::bigint[]) and l.name = '' and l.kind = 'job' and l.secret is not null
        and coalesce(l.outcome, 'cancelled') = 'cancelled' and l.is_deliberate is null
      order by l.job_id
        for no key update))
