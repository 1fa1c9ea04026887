-- Reads when the signals, sleeps and waits of the job $job ended, even if no attempt has stored that yet.
--
-- @param $job bigint
-- @return {promise}: by name, without secrets and values. job_id is that of the awaited job, if there is one.
-- @return settled_at timestamptz: the time of the event or the timeout, or NULL if there was neither.
select {promise}, p.settled_at
  from (select coalesce(w.awaited, w.job_id) as job_id, w.name, w.kind, null::uuid as secret, w.outcome, null::jsonb as value, w.deadline,
               case when w.outcome = 'timed_out' then w.deadline
                    else coalesce(least((select t.settled_at from {schema}.promises t where t.job_id = w.awaited and t.name = ''),
                                        w.settled_at, case when w.outcome is not null then w.sent_at end),
                                  case when w.deadline <= clock_timestamp() then w.deadline end) end as settled_at
          from {schema}.promises w
         where w.job_id = $job and w.kind in ('signal', 'sleep', 'wait')) as p
 order by p.name
