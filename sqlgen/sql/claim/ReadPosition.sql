-- Reads the last position drawn by any session, the open segment, and how often rows went
-- elsewhere. A separate statement, before this transaction has an id: sequences return their
-- current value, not the one at the time of the snapshot.
--
-- Read by the function, and never as a table: while another session draws the value that PostgreSQL logs, each 32nd,
-- the table shows a value that is 32 too high. Jobs up to there would count as claimed, and be lost.
-- Without the privilege, PostgreSQL 18's function returns NULL, so currval raises the error.
--
-- Also lets the next statement, the claim, keep the text of its jobs in memory: 512 of ten kilobytes take more than the
-- usual 4 MB, and a temporary file would cost a quarter of the claim.
--
-- Also reads whether the lane's queue is paused. This snapshot is younger than the lane's lock, so a claim that waited for
-- the lane sees a pause from meanwhile. Then ClaimReady, which was sent already, must do nothing: it asks which lane
-- this transaction has. A copy of an installation (H72) and a limited queue count as paused.
--
-- Tells whether requests of callers wait, too: the worker looks for cancels among them before it begins jobs. A read of an empty
-- table costs nothing.
--
-- @param $lane bigint
-- @return position bigint: 0 if none was ever drawn.
-- @return slot int, generation bigint, strays bigint, work_mem text, paused boolean, asked boolean
select {last_position} as position,
       (o.last % 1024)::int as slot, o.last / 1024 as generation,
       coalesce(pg_sequence_last_value({strays_seq}),
                case when has_sequence_privilege({strays_seq}, 'select, usage') then 0 else currval({strays_seq}) end) as strays,
       set_config('work_mem', '16MB', true) as work_mem,
       case when exists (select from {held_queues} as p
                          where p.queue = '' or p.queue = (select l.queue from {schema}.queue_lanes l where l.lane_id = $lane))
              or {is_copy}
            then set_config('awa.lane', '', true) end is not null as paused,
       exists (select from {schema}.requests where {heap_scan}) as asked
  from (select coalesce(pg_sequence_last_value({open_segment_seq}),
                case when has_sequence_privilege({open_segment_seq}, 'select, usage') then 0 else currval({open_segment_seq}) end) as last) as o
