-- v062: records whether a failed job may have had an effect. Additive: older programs ignore the column.

-- True or NULL, in registrations. It outlasts the job's payload and steps, from which it is derived.
alter table {schema}.promises add column if not exists is_in_doubt boolean;

-- The most frequent errors of steps' failed tries, stored like those of attempts. Older workers leave these columns NULL.
alter table {schema}.time_reports
  add column if not exists try_places smallint[],
  add column if not exists try_errors text[],
  add column if not exists try_counts bigint[];
