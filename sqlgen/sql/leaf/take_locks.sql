-- Takes table locks one after another within {timeout_ms} in total. {locks}: place, table, mode; in the registry's order.
--
-- Once readers are locked out, {timeout_ms} also limits each later wait of the transaction: TRUNCATE locks TOAST tables and
-- indexes, and other statements lock rows. While only writers are locked out, the limit is 2 s, so that a brief wait doesn't
-- waste a large copy. After other locks, the transaction's lock_timeout is restored.
do {quote}
declare
  later   text := current_setting('lock_timeout');
  ends_at timestamptz := clock_timestamp() + interval '{timeout_ms} ms';
  wanted  record;
begin
  for wanted in select * from (values {locks}) as w (place, name, mode) order by w.place loop
    -- 0 would wait for ever.
    perform set_config('lock_timeout',
      greatest(1, ceil(extract(epoch from ends_at - clock_timestamp()) * 1000))::bigint || 'ms', true);
    execute format('lock table only %I.%I in %s mode', {schema_name}, wanted.name, wanted.mode);
    if wanted.mode = 'access exclusive' then
      later := greatest(1, {timeout_ms}) || 'ms';
    elsif wanted.mode = 'share' then
      later := greatest(2000, {timeout_ms}) || 'ms';
    end if;
  end loop;
  perform set_config('lock_timeout', later, true);
end
{quote}
