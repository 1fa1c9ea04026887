-- The timeout of a running statement cannot be changed, so it is lifted here and restored below.
do {quote}
begin
  perform pg_catalog.set_config('awa.statement_timeout', pg_catalog.current_setting('statement_timeout'), true);
  perform pg_catalog.set_config('statement_timeout', '0', true);
end
{quote};

-- One statement, so that it is atomic however it is run.
do {script_quote}
declare
  settings   constant pg_catalog.jsonb :=
    (select pg_catalog.jsonb_object_agg(s.name, pg_catalog.current_setting(s.name)) from pg_catalog.pg_settings s);
  started    constant pg_catalog.timestamptz := pg_catalog.clock_timestamp();
  expected   constant pg_catalog.int4 := {from};
  checksums  constant pg_catalog.jsonb := '{checksums}';
  installed  pg_catalog.int4;
  altered    pg_catalog.int4;
  functions  record;
  blocker    pg_catalog.text;
begin
{patience}
  if current_setting('server_encoding') <> 'UTF8' then
    raise exception 'Awa needs a database with the encoding UTF8, not %', current_setting('server_encoding') using errcode = '55000';
  end if;
  -- An older snapshot would miss what committed while the script waited for its locks.
  if expected is not null and current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
    raise exception 'upgrading Awa needs the isolation level read committed, not %', current_setting('transaction_isolation')
      using errcode = '25001';
  end if;
  loop
    begin
{short_waits}
      if to_regclass({table_literal}) is null then
{lock}
      end if;
      -- Unlike to_regclass, this sees an installation that committed during the wait.
      if exists (select from pg_class c join pg_namespace n on n.oid = c.relnamespace
                  where n.nspname = {schema_name} and c.relname = 'schema_migrations') then
{lock_installed}
        select coalesce(max(m.version), 0), min(m.version) filter (where m.checksum <> checksums ->> m.version::text)
          into installed, altered
          from {schema}.schema_migrations m;
      end if;
      if installed is distinct from expected then
        raise exception using errcode = '55000',
          message = format('this script %s, but schema "%s" %s',
            coalesce('upgrades Awa from v' || to_char(expected, 'FM000'), 'installs Awa'), {schema_name},
            case when installed is null then 'has no installation'
                 when installed = 0 then 'has lost its list of migrations'
                 else 'is at v' || to_char(installed, 'FM000') end),
          hint = case when installed is null then 'Generate the script without --from.'
                      when installed = 0 then 'Run `awa migrate`, which repairs it.'
                      else format('Generate the script with --from %s.', installed) end;
      elsif altered is not null then
        raise exception 'migration v% of schema "%" differs from the one in this script''s release',
          to_char(altered, 'FM000'), {schema_name} using errcode = '55000';
      end if;

      select substring(p.prosrc from '^select ([0-9]+)')::int as version, p.proowner::regrole as owner
        into functions
        from pg_proc p
       where p.pronamespace = to_regnamespace({schema_literal}) and p.proname = 'functions_version';
      if functions.version <= {functions_version} and not pg_has_role(functions.owner, 'usage') then
        raise exception 'the functions of schema "%" belong to role %: run this script as that role or as a superuser',
          {schema_name}, functions.owner using errcode = '42501';
      end if;
      if to_regnamespace({schema_literal}) is null then
{create_schema}
      end if;

{migrations}
      -- Functions of a newer release stay.
      if coalesce(functions.version, 0) <= {functions_version} then
{functions}
      end if;
{default_queue}
      exit;
    exception when lock_not_available or deadlock_detected then
      -- This attempt's locks are released, but the caller's are not, so the limit is short.
      if clock_timestamp() >= started + interval '1 min' then
{holder} into blocker;
        raise exception 'could not lock the tables of schema "%": %', {schema_name}, coalesce(blocker, sqlerrm) using errcode = '55P03';
      end if;
    end;
{pause}
  end loop;

  perform set_config(s.key, s.value, true) from jsonb_each_text(settings) as s where s.value <> current_setting(s.key);
  -- Outside a transaction block, the first statement's settings have ended.
  if pg_catalog.length(pg_catalog.current_setting('awa.statement_timeout', true)) operator(pg_catalog.>) 0 then
    perform pg_catalog.set_config('statement_timeout', pg_catalog.current_setting('awa.statement_timeout'), true);
  end if;
end
{script_quote};
