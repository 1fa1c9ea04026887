-- Makes an installation report what its statements write and how its functions end. Reports go to the server's log: a write
-- to a table would assign transaction ids, which changes what claims remember.

-- A function's name, kind of exit and first word or SQLSTATE, such as `send_signal():return:accepted`.
create table public.outcomes (name text);

-- Some functions repeat their body for each slot, and reaching one copy is enough.
create function public.numbered(name text, n bigint) returns text
return name || case when n > 1 and name !~ '^(claim_single|complete_single|retry_single|poll_open)\(' then '#' || n else '' end;

create function public.report_value(name text, value anyelement) returns anyelement language plpgsql as $$
begin
  raise log 'reached: %=%', name, value::text;
  return value;
end
$$;

-- Reports the innermost function and its line, or else the statement's hash, with the columns that got a value other than
-- null, zero, false or an empty one.
create function public.report_write() returns trigger language plpgsql as $$
declare
  stack  text;
  caller text;
begin
  if exists (select from changed) then
    get diagnostics stack = pg_context;
    caller := substring(stack from '\n(?:PL/pg)?SQL function (?!inline_code_block)"?(?:conformance\.)?([^\n]*)');
    raise log 'wrote: % % % % %',
      coalesce(substring(caller from '\w+') || '()', md5(current_query())), coalesce(substring(caller from ' line (\d+)'), '0'),
      lower(tg_op), regexp_replace(tg_table_name, '_\d+$', ''),
      array(select distinct c.key from changed r, jsonb_each_text(to_jsonb(r)) c where c.value not in ('0', 'false', '', '[]', '{}'));
  end if;
  return null;
end
$$;

do $$
declare
  statement text;
begin
  execute format('alter database %I set log_min_error_statement = panic', current_database());
  execute format('alter database %I set log_error_verbosity = terse', current_database());
  for statement in
    select format('create trigger report_%s after %1$s on %s referencing %s table as changed execute function public.report_write()',
                  e.verb, c.oid::regclass, e.side)
      from pg_class c, (values ('insert', 'new'), ('update', 'new'), ('delete', 'old')) as e (verb, side)
     where c.relnamespace = 'conformance'::regnamespace and c.relkind in ('r', 'p')
  loop
    execute statement;
  end loop;

  -- Each RETURN and RAISE is an outcome. So is each result of a Boolean expression, and each word that a CASE returns.
  -- A RETURN QUERY counts only if it has a row.
  for statement in
    with parts as (
      select p.oid, s.place, s.part, substring(s.part from '^return ([^;]*);') as value, p.prorettype::regtype::text as type,
             p.proname || '():' || substring(s.part from '^(return|raise)') || coalesce(':' || coalesce(
               substring(split_part(s.part, e';\n', 1) from 'errcode = ''(\w+)'), substring(s.part from '^\w+ [''(]*(\w+)')), '') as name
        from pg_proc p
       cross join regexp_split_to_table(pg_get_functiondef(p.oid), '(?<=\n *|then |else )(?=(?:return|raise)\M)')
                  with ordinality as s (part, place)
       where p.pronamespace = 'conformance'::regnamespace and p.prolang = (select oid from pg_language where lanname = 'plpgsql')
    ),
    exits as (
      select oid, place, part, value, public.numbered(name, row_number() over (partition by name order by oid, place)) as name,
             case when type = 'boolean' and value !~ '^(true$|false$|next$|query\M)' then array['true', 'false']
                  when type = 'text' and value like 'case %'
                  then array(select m[1] from regexp_matches(value, '(?:then|else) ''(\w+)''', 'g') m) end as results
        from parts
    ),
    listed as (
      insert into public.outcomes
      select e.name || coalesce('=' || r.result, '') from exits e left join unnest(e.results) as r (result) on true where e.place > 1
    )
    select string_agg(case when place = 1 then part
                           when value like 'query%'
                           then format('return %s; if found then raise log %L; end if%s', value, 'reached: ' || name, substring(part from ';.*'))
                           when results <> '{}'
                           then format('return public.report_value(%L, %s)%s', name, value, substring(part from ';.*'))
                           else format('raise log %L; %s', 'reached: ' || name, part) end, '' order by place)
      from exits
     group by oid
  loop
    execute statement;
  end loop;
end
$$;

-- A session chains its steps for a minute after a refusal, so whether a step or its function reports a write would depend on
-- the machine's speed. With other signatures, the chains fall back on the steps.
do $$
declare
  f record;
begin
  for f in select p.oid::regprocedure::text as signature, p.proname from pg_proc p where p.proname like 'chained\_%' loop
    execute format('drop function %s', f.signature);
    execute format('create function conformance.%I(point) returns void language plpgsql as %L', f.proname, 'begin end');
  end loop;
end
$$;
