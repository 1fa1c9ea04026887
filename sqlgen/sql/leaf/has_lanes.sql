-- Whether all lanes of $lanes exist: looked up once per lane, however many jobs it has.
(select pg_catalog.bool_and((select true
                               from {schema}.queue_lanes l
                              where l.lane_id operator(pg_catalog.=) d.lane_id) is true)
   from (select distinct a.lane_id from pg_catalog.unnest((select $lanes::bigint[])) as a (lane_id)) as d)
