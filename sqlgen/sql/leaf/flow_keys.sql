-- Computes `f (group_name, order_name)` from r.args and the argument names k.group_by and k.order_by. A long value is replaced
-- by its digest, so that it fits in an index. U+001F separates the names of a nested argument.
lateral (select coalesce(case when octet_length(v.of_group) > 200
                              then 'sha256:' || encode(sha256(convert_to(v.of_group, 'UTF8')), 'hex') else v.of_group end, '')
                  as group_name,
                case when octet_length(v.of_order) > 200
                     then 'sha256:' || encode(sha256(convert_to(v.of_order, 'UTF8')), 'hex') else v.of_order end as order_name
           from (select case when strpos(k.group_by, chr(31)) = 0 then r.args ->> k.group_by
                             else r.args #>> string_to_array(k.group_by, chr(31)) end as of_group,
                        case when strpos(k.order_by, chr(31)) = 0 then r.args ->> k.order_by
                             else r.args #>> string_to_array(k.order_by, chr(31)) end as of_order
                 offset 0) as v) as f
