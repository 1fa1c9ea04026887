-- Truncates all child tables of one slot of the {ring} ring that are not empty, and for a ring with history
-- deletes the slot's folded counters (R026-20). Runs after Exclude. A script without an
-- answer. A dump with an older snapshot could lack jobs, so it must fail.
do {quote}
declare
  filled text;
begin
{truncate_filled}
  if filled is not null then
    perform {schema}.fail_older_dumps();
  end if;
  if '{ring}' in ('queue', 'dead_letter') then
    delete from {schema}.queue_terminal_live_counts where ready_slot = {slot};
  end if;
end
{quote}
