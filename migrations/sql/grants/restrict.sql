-- A restore with --no-acl lets PUBLIC execute every function. If that has happened, this restricts them again, after granting each to
-- the roles whose table privileges imply it.
do {quote}
declare
  restricted record;
  grantee    text;
begin
  if not ({lost_restrictions}) then
    return;
  end if;
  for restricted in
    select f.function, f.implied_by
      from ({own_functions}) as f
     where f.for_public = 'never' and pg_catalog.has_function_privilege('public', f.function, 'execute')
  loop
    execute pg_catalog.format('revoke execute on function %s from public', restricted.function);
    for grantee in
      select case when g.grantee = 0 then 'public' else g.grantee::pg_catalog.regrole::text end
        from ({table_grants}) as g
       where g.privilege = any (restricted.implied_by)
       union
      -- These roles' privileges are in no table's list.
      select p.role
        from (values ('pg_read_all_data', 'select %'), ('pg_write_all_data', 'insert %')) as p (role, privileges)
        join pg_catalog.unnest(restricted.implied_by) as i (privilege) on i.privilege like p.privileges
       where exists (select from pg_catalog.pg_auth_members m where m.roleid = p.role::pg_catalog.regrole)
    loop
      execute pg_catalog.format('grant execute on function %s to %s', restricted.function, grantee);
    end loop;
  end loop;
end
{quote};
