-- Reads the pauses that hold now. A copy of an installation is paused as a whole, since always and by nobody's row: its time is that of the question.
--
-- @return queue text: ascending; empty for all queues.
-- @return paused_at timestamptz, until timestamptz, paused_by text, reason text: `until` may be NULL.
select {pause}
  from (select false as of_copy, p.* from {schema}.pauses p where p.until > statement_timestamp()
         union all
        select true, '', statement_timestamp(), 'infinity', 'awa',
               'this database is a copy, so no jobs run until you run `awa accept-copy`'
         where {is_copy}) as p
 order by p.queue collate "C", p.of_copy
