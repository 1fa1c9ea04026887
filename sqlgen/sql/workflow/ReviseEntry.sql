-- Sets the value of a job's promise, which keeps its place in the journal. A missing promise is stored as a marker: a sleep that is
-- over.
--
-- @param $job bigint, $name text, $value jsonb
insert into {schema}.promises (job_id, name, kind, outcome, value, settled_at)
values ($job, $name, 'sleep', 'timed_out', $value, clock_timestamp())
    on conflict (job_id, name) do update set value = excluded.value
