-- Finds differences between the terminal counters and the history that they count: queue, state, the counters'
-- value and the number of rows, as four arrays in one row. Reads `told` (counters) and `found` (rows), each with
-- lane_id, state, n. Empty while the counters are not trusted, since nobody reads them then (R026-26).
--
-- @return miscounted_queues text[], miscounted_states text[], miscounted_told bigint[], miscounted_found bigint[]
miscounted as materialized (
  select coalesce(array_agg(w.queue order by w.place), '{}') as miscounted_queues,
         coalesce(array_agg(w.state order by w.place), '{}') as miscounted_states,
         coalesce(array_agg(w.told order by w.place), '{}') as miscounted_told,
         coalesce(array_agg(w.found order by w.place), '{}') as miscounted_found
    from (select l.queue, f.state, sum(f.told)::bigint as told, sum(f.found)::bigint as found,
                 row_number() over (order by l.queue collate "C", f.state collate "C") as place
            from (select t.lane_id, t.state, t.n as told, 0 as found from told t
                   union all
                  select h.lane_id, h.state, 0, h.n from found h) as f
            join {schema}.queue_lanes l on l.lane_id = f.lane_id
           where (select c.trusted from {schema}.terminal_count_trust c)
           group by l.queue, f.state
          having sum(f.told) <> sum(f.found)) as w
)
