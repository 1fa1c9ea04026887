-- Removes the dead rows that rolled-back prunes have left in a slot of the job ring.
vacuum {schema}.ready_entries_{slot}, {schema}.done_entries_{slot};
