-- leaf/child_error.sql if there are $hidden_kinds, or else a pattern whose replacement changes nothing.
case when cardinality($hidden_kinds::text[]) = 0 then '^()' else {child_error} end
