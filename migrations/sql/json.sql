-- The limits of JSON values, as core/src/json.rs checks them. Part of functions.sql, whose rules apply.

-- Why a value is rejected, or NULL. `wrappers` is the number of its outer levels that Awa has added.
--
-- A number of ten bytes can have 131,072 digits, so the value is written out only when that is known to be cheap.
create or replace function {schema}.json_problem(field text, value jsonb, bytes_max int, wrappers int) returns text
language plpgsql immutable
set search_path = pg_catalog, pg_temp set jit = off
as {quote}
declare
  unpacked constant jsonb := json_problem.value #> '{}';
  too_long constant text := '%s is %s bytes long; at most %s are allowed';
  numbers  record;
  printed  text;
  bytes    bigint;
begin
  if pg_column_size(unpacked) <= {NUMBER_BYTES_MAX} then
    if octet_length(unpacked::text) <= {NUMBER_BYTES_MAX} then
      return null;
    end if;
  -- jsonb takes the most room for a list of digits: eight times as much as its text.
  elsif pg_column_size(unpacked) > 10 * bytes_max then
    return format(too_long, field, 'more than ' || bytes_max, bytes_max);
  end if;
  if jsonb_path_exists(unpacked, 'strict $.**{{ARGS_DEPTH_MAX}} ? (@.type() == "object" || @.type() == "array")') then
    return format('%s is nested too deep; at most %s levels are allowed', field, {ARGS_DEPTH_MAX} - wrappers);
  end if;

  -- Stops at the first number that breaks a limit. The rows of jsonb_path_query would take quadratic time.
  select n.length, n.total into numbers
    from (select l.length, sum(l.length) over (rows unbounded preceding) as total
            from (select octet_length(e.number::text) as length
                    from jsonb_array_elements(jsonb_path_query_array(unpacked, 'strict $.** ? (@.type() == "number")')) as e (number)
                  offset 0) as l) as n
   where n.length > {NUMBER_BYTES_MAX} or n.total > bytes_max
   limit 1;
  if numbers.length > {NUMBER_BYTES_MAX} then
    return format('%s holds a number of %s characters when written out; at most {NUMBER_BYTES_MAX} are allowed', field, numbers.length);
  elsif found then
    return format(too_long, field, 'more than ' || bytes_max, bytes_max);
  end if;

  printed := unpacked::text;
  if octet_length(printed) <= bytes_max then
    return null;
  end if;
  -- jsonb prints a space after each comma and colon. json_strip_nulls removes those, and finds no null to remove.
  bytes := octet_length(json_strip_nulls(replace(printed, 'null', 'true')::json)::text);
  return case when bytes > bytes_max then format(too_long, field, bytes, bytes_max) end;
end
{quote};
