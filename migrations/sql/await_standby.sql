-- Waits until the synchronous standby has an earlier migration. The functions may be older if another role owns them.
set local client_min_messages = notice;
do {quote}
begin
  perform {schema}.await_standby();
exception when undefined_function then
  null;
end
{quote}
