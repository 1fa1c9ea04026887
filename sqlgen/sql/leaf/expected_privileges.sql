-- What `awa grants` gives to each role that has privileges here. A role's access levels follow from what it may do with jobs.
--
-- `expected`: role oid, kind text, object oid, part text (a column, or empty), privilege text, access text, and is_needed bool, which is
-- false for what the grants include only incidentally. `granted` has the first five for actual grants. Role 0 is PUBLIC.
relations as materialized (
  select c.oid, c.relacl, c.relowner, c.relkind, c.relispartition, coalesce(p.relname, c.relname)::text collate "default" as name
    from pg_class c
    left join pg_inherits i on i.inhrelid = c.oid
    left join pg_class p on p.oid = i.inhparent
   where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and c.relkind in ('r', 'p', 'v', 'S')
     and coalesce(p.relname, c.relname) in (
           {own_tables}, 'live_jobs', 'terminal_jobs', 'position_seq', 'lease_claim_receipt_id_seq', 'queue_lanes_lane_id_seq',
           'requests_request_id_seq', 'open_segment_seq', 'strays_seq', 'truncations_seq', 'notify_seq')
),
functions as materialized (
  select f.*, p.proacl, p.proowner from ({own_functions}) as f join pg_proc p on p.oid = f.function
),
granted as materialized (
  select a.grantee as role, o.kind, o.object, o.part, lower(a.privilege_type collate "C") collate "default" as privilege
    from (select case r.relkind when 'S' then 'sequence' else 'table' end, r.oid, '', r.relacl, r.relowner from relations r
           union all
          select 'table', r.oid, t.attname::text collate "default", t.attacl, r.relowner
            from relations r join pg_attribute t on t.attrelid = r.oid and t.attacl is not null and not t.attisdropped
           union all
          select 'function', f.function::oid, '', coalesce(f.proacl, acldefault('f', f.proowner)), f.proowner from functions f
         ) as o (kind, object, part, acl, owner)
   cross join aclexplode(o.acl) as a
   where a.grantee <> o.owner
),
levels as materialized (
  select g.role, l.access
    from (select distinct g.role from granted g where g.kind = 'table' or g.role <> 0) as g
   cross join lateral (select format('%I.done_entries', {schema_name}), format('%I.ready_entries', {schema_name})) as t (done, ready)
   cross join lateral unnest(
     case when has_table_privilege(g.role, t.done, 'truncate') then array['reader', 'worker', 'maintainer']
          when has_table_privilege(g.role, t.done, 'insert') then array['reader', 'worker']
          else case when has_table_privilege(g.role, t.done, 'select') and has_table_privilege(g.role, t.ready, 'select') then array['reader'] end
               || case when has_column_privilege(g.role, t.ready, 'args', 'insert') then array['producer'] end end) as l (access)
),
-- Without `names`, a rule covers all relations of `kinds`. `slots` says whether it needs, includes or omits a ring's partitions.
rules (access, privileges, is_needed, slots, kinds, names, parts) as (values
  ('reader', 'select', true, 'includes', 'r p v S', null, ''),
  ('producer', 'select', true, 'omits', null,
   'schema_migrations schema_home queues queue_lanes queue_ring_state queue_ring_slots removed_queues position_seq open_segment_seq', ''),
  ('producer', 'usage', true, 'omits', null, 'position_seq strays_seq', ''),
  ('producer', 'select', true, 'omits', null, 'ready_entries deferred_jobs', 'job_id'),
  ('producer', 'insert', true, 'omits', null, 'ready_entries',
   'ready_slot ready_generation lane_id kind args max_attempts payload unique_key unique_states'),
  ('producer', 'insert', true, 'omits', null, 'deferred_jobs', 'lane_id run_at kind args max_attempts payload unique_key unique_states'),
  ('worker', 'insert update', true, 'omits', null, 'queues queue_lanes', ''),
  ('worker', 'insert delete', true, 'includes', null, 'deferred_jobs leases open_retries', ''),
  ('worker', 'insert update delete', true, 'omits', null,
   'attempt_state workers pauses cancel_requests attempt_progress job_keys dead_letter_queues schedules requests request_outcomes
    time_reports retentions removed_queues activity_samples promises messages needs watches wake_ups failure_hooks queue_limits group_limits
    group_pauses halted_keys flow_queues flow_groups flow_orders flow_attempts completed_retention declared_limits', ''),
  ('worker', 'insert update delete', true, 'omits', null, 'named_rates rate_buckets', ''),
  ('worker', 'insert', true, 'needs', null,
   'schema_home ready_entries ready_tombstones ready_claim_attempt_batches done_entries receipt_completion_batches
    receipt_completion_tombstones queue_terminal_count_deltas lease_claim_batches lease_claim_closure_batches lease_claim_closures', ''),
  ('worker', 'delete', true, 'needs', null, 'done_entries', ''),
  ('worker', 'select', true, 'needs', 'r p', null, ''),
  ('worker', 'usage', true, 'omits', null, 'position_seq lease_claim_receipt_id_seq strays_seq', ''),
  ('worker', 'usage', false, 'omits', 'S', null, ''),
  ('maintainer', 'insert update', true, 'omits', null, 'leadership queue_terminal_rollups truncations', ''),
  ('maintainer', 'insert update delete', true, 'omits', null, 'queue_terminal_live_counts completion_summaries prune_yields', ''),
  ('maintainer', 'insert', true, 'omits', null, 'lease_claims', ''),
  ('maintainer', 'update', true, 'omits', null,
   'deferred_jobs queue_ring_state lease_ring_state claim_ring_state dead_letter_ring_state queue_ring_slots lease_ring_slots
    claim_ring_slots dead_letter_ring_slots terminal_count_trust truncations_seq position_seq lease_claim_receipt_id_seq
    queue_lanes_lane_id_seq requests_request_id_seq', ''),
  ('maintainer', 'truncate', true, 'needs', 'p', null, ''),
  ('maintainer', 'delete', true, 'needs', null, 'receipt_completion_batches receipt_completion_tombstones', '')
),
split_rules as materialized (
  select u.*, regexp_split_to_array(u.names, '[[:space:]]+') as listed from rules u
),
on_relations as materialized (
  select u.access, case r.relkind when 'S' then 'sequence' else 'table' end as kind, r.oid as object, r.name, c.part, p.privilege,
         u.is_needed and (u.slots = 'needs' or not r.relispartition) as is_needed
    from split_rules u
    join relations r on (r.name = any (u.listed) or strpos(u.kinds, case when r.relispartition then 'p' else r.relkind::text end) > 0)
                    and (u.slots <> 'omits' or not r.relispartition)
   cross join string_to_table(u.privileges, ' ') as p (privilege)
   cross join regexp_split_to_table(u.parts, ' ') as c (part)
),
expected as materialized (
  select l.role, e.*
    from levels l
    join (select o.access, o.kind, o.object, o.part, o.privilege, o.is_needed from on_relations o
           union
          select o.access, 'function', f.function::oid, '', 'execute', true
            from functions f
           cross join unnest(f.implied_by) as i (privilege)
            join (select distinct o.access, o.privilege || ' ' || o.name as privilege from on_relations o where o.part in ('', 'args')) as o
              on o.privilege = i.privilege
           union
          select o.access, 'schema', to_regnamespace(quote_ident({schema_name}))::oid, '', 'usage', true from rules o) as e on e.access = l.access
)
