-- Reads the pauses that hold now. A copy of an installation is paused as a whole, since always and by nobody's row: its time is that of the question.
--
-- Columns: queue text, empty for all queues; paused_at timestamptz; until timestamptz or NULL; paused_by text; reason text.
-- By queue.
select {pause}
  from (select false as of_copy, p.* from {schema}.pauses p where p.until > statement_timestamp()
         union all
        select true, '', statement_timestamp(), 'infinity', 'awa',
               'this database is a copy, so no jobs run until you run `awa accept-copy`'
         where {is_copy}) as p
 order by p.queue collate "C", p.of_copy
