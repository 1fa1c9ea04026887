-- The gaps of `s.positions`; see leaf/stretches.sql.
unnest(int8multirange(int8range(1, 9223372036854775807))
                             - (select coalesce(range_agg(r), '{}')
                                  from unnest(s.positions) as r
                                 where upper(r) - lower(r) > 32))
