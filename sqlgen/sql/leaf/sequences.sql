-- Compares sequences with the rows that depend on them: `measured (name, last, needed, target)`.
-- `last` is the last value drawn, `needed` the largest in any row, `target` the value to continue
-- from if `last` is behind. It has a margin, because producers go on drawing, and positions whose
-- rows are gone may still count as spent. Receipts are 4096 apart, and `last` is rounded up as in next_batch.sql.
--
-- The index gives the last row of a lane. Of its evidence the newest eight are read, since a few have no
-- `spent_to`. While a subscription is still copying tables there is no result: the rows are not complete yet.
--
-- After RESTART WITH or setval(.., false), pg_sequence_last_value returns NULL until the next value is taken. Only the sequence's
-- row then has that value. If another session takes it meanwhile, the second call sees that.
-- Without the privilege, PostgreSQL 18's function returns NULL too, so currval raises the error.
measured as materialized (
  select s.name, coalesce(s.needed, 0) as needed,
         (coalesce(pg_sequence_last_value(q.id), case when not has_sequence_privilege(q.id, 'select, usage') then currval(q.id) end,
                   {schema}.restarted_at(s.name) - s.step, pg_sequence_last_value(q.id))
          + s.step - 1) / s.step * s.step as last,
         (coalesce(s.needed, 0) + s.margin + s.step - 1) / s.step * s.step as target
    from (select 'position_seq' as name, 1 as step, 1048576 as margin,
                 greatest((select max(greatest(r.lane_seq, e.lane_seq))
                             from {schema}.queue_lanes l
                             left join lateral (select r.lane_seq
                                                  from {schema}.ready_entries r
                                                 where r.lane_id = l.lane_id
                                                 order by r.lane_seq desc
                                                 limit 1) as r on true
                             left join lateral (select max(greatest(n.last_seq, n.spent_to)) as lane_seq
                                                  from (select e.last_seq, e.spent_to
                                                          from {schema}.ready_claim_attempt_batches e
                                                         where e.lane_id = l.lane_id
                                                         order by e.last_seq desc
                                                         limit 8) as n) as e on true),
                          (select max(d.job_id) from {schema}.done_entries d),
                          (select max(d.job_id) from {schema}.deferred_jobs d),
                          (select max(p.job_id) from {schema}.promises p)) as needed
           union all
          select 'lease_claim_receipt_id_seq', 4096, 4194304,
                 greatest((select max(b.batch_id) from {schema}.lease_claim_batches b),
                          (select max({batch_of_receipt}) from {schema}.lease_claims c where c.{heap_scan}))
           union all
          select 'queue_lanes_lane_id_seq', 1, 0,
                 (select max(l.lane_id) from {schema}.queue_lanes l)
           union all
          select 'requests_request_id_seq', 1, 1048576,
                 greatest((select max(r.request_id) from {schema}.requests r),
                          (select max(o.request_id) from {schema}.request_outcomes o))) as s
   cross join lateral (select format('%I.%I', {schema_name}, s.name)::regclass as id) as q
   where not exists (select
                       from pg_subscription_rel s
                       join pg_class c on c.oid = s.srrelid
                      where c.relnamespace = to_regnamespace(quote_ident({schema_name})) and s.srsubstate <> 'r')
)
