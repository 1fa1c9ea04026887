-- Whether the statement that took the fences ran in this transaction. It did not if a pipelined BEGIN was cancelled: each
-- statement is then a transaction of its own, and the fences are already released.
pg_catalog.current_setting('awa.fenced', true) = 'on'
