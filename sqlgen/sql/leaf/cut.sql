-- Finds how many jobs of `found` fit into $bytes_max bytes of args and payloads: `cut (n)`, at least 1, and no row if all do.
-- Reads `found` in its order and stops soon after the first job that doesn't fit, so that a lane of huge jobs costs
-- little more than those taken (H47). OFFSET keeps the texts themselves out of the window's memory: once it is full,
-- PostgreSQL reads all rows at once.
cut as materialized (
  select w.place - 1 as n
    from (select row_number() over (rows unbounded preceding) as place,
                 sum(f.bytes) over (rows unbounded preceding) as bytes
            from (select octet_length(f.args) + coalesce(octet_length(f.payload), 0) as bytes
                    from found f
                  offset 0) as f) as w
   where w.bytes > $bytes_max and w.place > 1
   limit 1
)
