-- Fails on a read-only server. Returns no row.
select where not {is_writable}
