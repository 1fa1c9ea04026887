-- Always true. Marks a table that is meant to be read sequentially, which the planner then does by a TID range scan while
-- sequential scans are disabled. Without it, the planner would walk a whole index, or add a huge penalty that distorts its
-- choice of joins and can make it plan a prepared statement on every execution.
ctid >= '(0,0)'
