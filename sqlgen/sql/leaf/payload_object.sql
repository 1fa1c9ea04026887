-- The payload of the ready row `r` as an object, to which an outcome can add members.
(case when r.payload is null then '{}' when jsonb_typeof(r.payload) = 'object' then r.payload
      else jsonb_build_object('payload', r.payload) end)
