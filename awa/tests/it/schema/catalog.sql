-- Describes the schema `awa` with its owners, privileges, migrations and queues, one line per object.
with relations as (
  select * from pg_class where relnamespace = 'awa'::regnamespace
)
select concat_ws(' ', relname, relkind, relpersistence, relreplident, relrowsecurity, reloptions, relowner::regrole, relacl,
                 pg_get_expr(relpartbound, oid), pg_get_indexdef(oid), pg_get_viewdef(oid), obj_description(oid, 'pg_class')) as line
  from relations
 union all
select concat_ws(' ', relname, attname, attnum, format_type(atttypid, atttypmod), attnotnull, attstorage, attacl, pg_get_expr(adbin, adrelid))
  from relations r
  join pg_attribute on attrelid = r.oid and attnum > 0 and not attisdropped
  left join pg_attrdef on adrelid = r.oid and adnum = attnum
 union all
select concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid)) from pg_constraint where connamespace = 'awa'::regnamespace
 union all
select pg_get_triggerdef(oid) from pg_trigger where tgrelid in (select oid from relations) and not tgisinternal
 union all
select concat_ws(' ', oid::regprocedure, proowner::regrole, proacl, case when prokind = 'f' then pg_get_functiondef(oid) end)
  from pg_proc
 where pronamespace = 'awa'::regnamespace
 union all
select (to_jsonb(m) - 'applied_at')::text from awa.schema_migrations m
 union all
select concat_ws(' ', queue, priority, enqueue_shard) from awa.queue_lanes
