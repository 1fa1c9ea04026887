-- Column: whether this standby has replayed the end of transaction {barrier}, or of a later one. Fails on a primary.
do $$
begin
  if not pg_is_in_recovery() then
    raise exception 'this server is not a standby' using errcode = '55000';
  end if;
end
$$;
select pg_snapshot_xmax(pg_current_snapshot()) > '{barrier}'::xid8
