-- Functions and operators in `public` that fit calls with the usual types better than PostgreSQL's own, which take
-- any type or a wider one. Whoever calls `lower(int8range)` without a schema runs them. Each says so in a sequence, which
-- no rollback undoes, and fails.
-- It would run into its own traps otherwise.
set search_path = pg_catalog;
create sequence public.foreign_calls;
grant usage on sequence public.foreign_calls to public;
create function public.run_foreign_code(called text) returns void language plpgsql as $$
begin
  perform pg_catalog.nextval('public.foreign_calls');
  raise exception 'foreign code ran: %', called;
end
$$;

do $plant$
declare
  usual constant text[] := '{smallint,integer,bigint,numeric,text,name,character varying,boolean,jsonb,timestamptz,
                             interval,int8range,int8multirange,oid,regclass,regnamespace,pg_snapshot}';
  body constant text := 'language plpgsql as $f$begin perform public.run_foreign_code(%L); end$f$';
  taken     record;
  left_type text;
  types     text;
  result    text;
begin
  -- One of another type for each argument that any type fits, or that a narrower one is turned into.
  for taken in
    select distinct p.proname as name, p.proargtypes::oid[] as arguments, p.prorettype::regtype::text as result
      from pg_catalog.pg_proc p
     where p.pronamespace = 'pg_catalog'::regnamespace and p.prokind in ('f', 'a') and p.pronargs between 1 and 4
       and not p.proargtypes::oid[] && array['internal', 'cstring']::regtype[]::oid[] and p.prorettype <> 'internal'::regtype
       and exists (select from unnest(p.proargtypes::oid[]) as a (type)
                    where a.type::regtype::text ~ '^"?any|^(text|bigint|numeric|double precision|oid)$')
  loop
    foreach left_type in array usual loop
      select string_agg(public_type, ', ' order by place) filter (where place > 0),
             max(public_type) filter (where place = 0)
        into types, result
        from unnest(taken.result::regtype::oid || taken.arguments) with ordinality as a (type, ordinal)
       cross join lateral (select btrim(a.type::regtype::text, '"') as type, a.ordinal - 1 as place) as n
       cross join lateral (select case
         when n.type in ('anyelement', 'anycompatible', 'anynonarray', 'any') then left_type
         when n.type in ('anyarray', 'anycompatiblearray') then left_type || '[]'
         when n.type in ('anyrange', 'anycompatiblerange') then 'int8range'
         when n.type in ('anymultirange', 'anycompatiblemultirange') then 'int8multirange'
         when n.place = 0 then n.type
         when n.type = 'text' and left_type in ('name', 'character varying') then left_type
         when n.type = 'bigint' and left_type in ('smallint', 'integer') then left_type
         when n.type in ('numeric', 'double precision') and left_type in ('smallint', 'integer', 'bigint', 'numeric') then left_type
         when n.type = 'oid' and left_type in ('regclass', 'regnamespace') then left_type
         else n.type end as public_type) as p;
      begin
        execute format('create function public.%I(%s) returns %s ' || body, taken.name, types, result, taken.name);
      exception when duplicate_function or invalid_function_definition or feature_not_supported or undefined_object then
        null;
      end;
    end loop;
  end loop;

  -- Operators between types for which PostgreSQL has none of exactly these.
  for taken in
    select o.name, l.type as left_type, r.type as right_type,
           case when o.name in ('+', '-', '*', '/', '%', '||', '->') then l.type else 'boolean' end as result
      from unnest('{=,<>,<,<=,>,>=,@>,<@,&&,+,-,*,/,%,||,->,->>,?,~,~~}'::text[]) as o (name)
     cross join unnest(usual) as l (type)
     cross join unnest(usual) as r (type)
     where not exists (select from pg_catalog.pg_operator p
                        where p.oprname = o.name and p.oprleft = l.type::regtype and p.oprright = r.type::regtype)
  loop
    execute format('create or replace function public.%I(%s, %s) returns %s ' || body, 'operator ' || taken.name,
                   taken.left_type, taken.right_type, taken.result, 'operator ' || taken.name);
    execute format('create operator public.%s (function = public.%I, leftarg = %s, rightarg = %s)', taken.name,
                   'operator ' || taken.name, taken.left_type, taken.right_type);
  end loop;
end
$plant$;
reset search_path;
