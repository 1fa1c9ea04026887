-- Computes `f (group_name, order_name)` from r.args and the argument names k.group_by and k.order_by. A long value is replaced
-- by its digest, so that it fits in an index.
lateral (select coalesce(case when octet_length(v.of_group) > 200
                              then 'sha256:' || encode(sha256(convert_to(v.of_group, 'UTF8')), 'hex') else v.of_group end, '')
                  as group_name,
                case when octet_length(v.of_order) > 200
                     then 'sha256:' || encode(sha256(convert_to(v.of_order, 'UTF8')), 'hex') else v.of_order end as order_name
           from (select r.args ->> k.group_by as of_group, r.args ->> k.order_by as of_order offset 0) as v) as f
