-- The body of a DO block that resets a setting of a role or database, unless it has changed since it was reported.
begin if exists (select from pg_db_role_setting where setrole = '{role}' and setdatabase = '{database}' and {entry} = any (setconfig)) then {reset} end if; end
