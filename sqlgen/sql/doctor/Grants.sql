-- Looks for roles that lack a part of the rights that `awa grants` gives, as after a restore without them. Which rights a role should have
-- follows from those that it has: a worker may insert into history, a maintainer truncate slots, and a reader read jobs.
with roles as materialized (
  select r.role, r.rolname::text as name,
         case when has_table_privilege(r.role, format('%I.done_entries', {schema_name}), 'truncate') then 'maintainer'
              when has_table_privilege(r.role, format('%I.done_entries', {schema_name}), 'insert') then 'worker'
              when has_table_privilege(r.role, format('%I.done_entries', {schema_name}), 'select')
               and has_table_privilege(r.role, format('%I.ready_entries', {schema_name}), 'select') then 'reader' end as access
    from (select distinct a.grantee as role, g.rolname
            from pg_class c
           cross join aclexplode(c.relacl) as a
            join pg_roles g on g.oid = a.grantee
           where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relname = 'done_entries'
             and a.grantee <> c.relowner and not g.rolsuper) as r
),
tables as materialized (
  select c.oid, c.relname::text as name, c.relispartition as is_slot
    from pg_class c
   where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relkind in ('r', 'p')
),
needed as materialized (
  select r.role, r.name, r.access, t.name as object, t.oid, 'select' as may
    from roles r
   cross join tables t
   where r.access is not null and not t.is_slot
   union all
  select r.role, r.name, r.access, t.name, t.oid, 'insert'
    from roles r
    join tables t on t.name in ('queues', 'queue_lanes', 'deferred_jobs', 'workers', 'pauses', 'cancel_requests', 'attempt_progress', 'job_keys',
                                'dead_letter_queues', 'schedules', 'requests', 'request_outcomes', 'time_reports', 'retentions',
                                'queue_limits', 'group_limits', 'group_pauses', 'flow_queues', 'flow_groups', 'flow_orders',
                                'flow_attempts', 'activity_samples')
                  or t.name ~ '^(ready_entries|ready_claim_attempt_batches|done_entries|receipt_completion_batches|lease_claim_batches|lease_claim_closure_batches|lease_claim_closures)_[0-9]+$'
   where r.access in ('worker', 'maintainer')
   union all
  select r.role, r.name, r.access, t.name, t.oid, 'insert'
    from roles r
    join tables t on t.name = 'lease_claims'
   where r.access = 'maintainer'
   union all
  select r.role, r.name, r.access, t.name, t.oid, 'truncate'
    from roles r
    join tables t on t.is_slot
   where r.access = 'maintainer'
   union all
  select r.role, r.name, r.access, t.name, t.oid, 'update'
    from roles r
    join tables t on t.name in ('leadership', 'queue_ring_state', 'queue_ring_slots', 'claim_ring_state', 'claim_ring_slots',
                                'dead_letter_ring_state', 'dead_letter_ring_slots')
   where r.access = 'maintainer'
)
select n.name as role, n.access, count(*) as missing, min(n.may || ' on ' || n.object) as first
  from needed n
 where not has_table_privilege(n.role, n.oid, n.may)
 group by n.name, n.access
 order by n.name
