-- Locks an attempt and looks for its claim b: see FenceAttempt.sql. The statement closes the last parenthesis.
select case when current_setting('awa.ending', true) is distinct from 'on' then pg_terminate_backend(pg_backend_pid()) end,
       set_config('lock_timeout', '10s', true),
       pg_advisory_xact_lock_shared({lock_class}, $claim_key::int), pg_advisory_xact_lock({lock_class} # 1, $attempt_key::int),
       set_config('lock_timeout', '2s', true), set_config('plan_cache_mode', 'force_generic_plan', true),
       set_config('awa.fenced', 'on', true),
       exists (select
                 from (select b.worker_id, b.claimed_at from {schema}.lease_claim_batches_{slot} b where b.batch_id = $batch::bigint
                        union all
                       select c.worker_id, c.claimed_at from {schema}.carried_receipts($batch, $batch + 4095) c) as b
                where b.worker_id is not distinct from $worker::bigint
