-- The migrations whose tables, columns, sequences, constraints and functions are there, by version: where the list of them is empty, as after a
-- restore without data.
select m.version
  from (values (26, 'ready_entries', null),
               (32, 'queue_terminal_rollups', 'pruned_failed_count'),
               (33, 'open_segment_seq', null),
               (34, 'leadership', null),
               (35, 'schema_migrations', 'oldest'),
               (36, 'ready_entries', 'args_can_be_read'),
               (37, 'ready_entries', 'can_be_read'),
               (38, 'workers', null),
               (39, 'pauses', null),
               (40, 'dead_letter_queues', 'completed'),
               (41, 'schedules', null),
               (42, 'requests', null),
               (43, 'time_reports', null),
               (44, 'schema_home', null),
               (45, 'retentions', null),
               (46, 'prune_yields', null),
               (47, 'history_marker', null),
               -- The index alone proves nothing: an operator may build it before the upgrade.
               (48, 'history_marker', 'deferred_jobs_by_lane'),
               (49, 'activations', null),
               (50, 'promises', null),
               (51, 'schedules', 'skip_overlap'),
               (52, 'queue_limits', null),
               (53, 'activity_samples', null),
               (54, 'notification_settings', null),
               (55, 'completion_summaries', null),
               (56, 'needs', 'child'),
               (57, 'flow_queues', 'heads'),
               (58, 'completed_retention', null),
               -- It adds no object, and the repair replaces older functions anyway.
               (59, 'completed_retention', null),
               (60, 'queue_restored_counts', null),
               (61, 'open_retries', null),
               (62, 'promises', 'is_in_doubt'),
               (63, 'schedules', 'job_options'),
               (64, 'queue_limits', 'allow_unordered')) as m (version, relation, part)
  join pg_catalog.pg_class c
    on c.relnamespace = pg_catalog.to_regnamespace({schema_literal}) and c.relname = m.relation
 where m.part is null
    or exists (select from pg_catalog.pg_attribute a where a.attrelid = c.oid and a.attname = m.part)
    or exists (select from pg_catalog.pg_constraint k where k.conrelid = c.oid and k.conname = m.part)
    or exists (select from pg_catalog.pg_proc f where f.pronamespace = c.relnamespace and f.proname = m.part)
    or exists (select from pg_catalog.pg_class i where i.relnamespace = c.relnamespace and i.relname = m.part)
 order by m.version
