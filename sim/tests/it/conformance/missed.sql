-- Lists what probes.sql has not reported: outcomes, writes that changed no row (`MovePositions:insert:ready_entries`), and columns
-- that an INSERT fills or an UPDATE copies to, but never with a value (`MovePositions:insert:ready_entries.unique_key`).
--
-- $1 text[], $2 text[]: the names and texts of the steps. A step has a text for each slot that it names.
with log as materialized (
  select distinct string_to_array(split_part(line, 'LOG:  ', 2), ' ') as words
    from string_to_table(pg_read_file(regexp_replace(current_setting('data_directory'), 'data$', 'log')), e'\n') as line
),
sources (name, id, text) as (
  select s.name, md5(s.text), s.text from unnest($1::text[], $2::text[]) as s (name, text)
   union all
  select p.proname || '()', p.proname || '()',
         case when p.proname like '%\_single' then replace(p.prosrc, ' conformance.', ' "conformance".') else p.prosrc end
    from pg_proc p
   where p.pronamespace = 'conformance'::regnamespace
),
-- Each part but the first begins with a write.
parts as (
  select s.name, s.id, p.part,
         1 + coalesce(sum(length(p.part) - length(replace(p.part, e'\n', '')))
                        over (partition by s.name, s.id order by p.place rows unbounded preceding exclude current row), 0) as line,
         regexp_match(p.part, '^(insert|update|delete)[^"]*"conformance"\.(\w+)(?: as \w+)?\s*(?:\(([^)]*)\))?') as found
    from sources s
   cross join regexp_split_to_table(s.text, '(?=(?:insert\s+(?:/\*[^*]*\*/\s+)?into|update|delete from) "conformance"\.)')
              with ordinality as p (part, place)
),
-- Triggers cannot tell apart the writes of one statement to one table, so only those of functions are numbered.
writes as materialized (
  select p.id, p.line, v.verb, t.target,
         case v.verb
           when 'insert' then coalesce(regexp_split_to_array(p.found[3], '[,\s]+'), a.columns)
           when 'update' then array(select m[1] from regexp_matches(split_part(p.part, ';', 1), '(?:set|,)\s+(\w+) = (?:\w+\.|\$)', 'g') m
                                     where m[1] = any (a.columns))
         end as columns,
         public.numbered(concat_ws(':', p.name, v.verb, t.target),
                         case when p.name = p.id then rank() over (partition by p.id, v.verb, t.target order by p.line) end) as name
    from parts p
   cross join regexp_replace(p.found[2], '_\d+$', '') as t (target)
   cross join lateral (select p.found[1] union all select 'update' where p.part ~ 'do\s+update') as v (verb)
   cross join lateral (select array_agg(attname::text) as columns from pg_attribute
                        where attrelid = to_regclass('conformance.' || t.target) and attnum > 0 and not attisdropped) as a
   where p.found is not null
),
reported as materialized (
  select w.name, l.words[6]::text[] as columns
    from log l
   cross join lateral (select w.name from writes w
                        where (w.id, w.verb, w.target) = (l.words[2], l.words[4], l.words[5]) and w.line >= l.words[3]::int
                        order by w.line fetch first row with ties) as w
   where l.words[1] = 'wrote:'
)
(select name from public.outcomes except select words[2] from log where words[1] = 'reached:')
 union
(select name from writes except select name from reported)
 union
(select name || '.' || unnest(columns) from writes where name in (select name from reported)
 except select name || '.' || unnest(columns) from reported)
