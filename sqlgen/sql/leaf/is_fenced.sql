-- Whether this transaction has taken fences. It is false if a pipelined BEGIN was cancelled: each statement is then a
-- transaction of its own, and the fences are already released.
pg_catalog.current_setting('awa.fenced', true) = 'on'
