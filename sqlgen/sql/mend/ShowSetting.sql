-- Shows a setting and where it is set. ALTER SYSTEM cannot be made conditional on the reported value.
select name, setting, unit, source, sourcefile from pg_settings where name = {name};
