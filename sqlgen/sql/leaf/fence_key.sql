-- The key of the fence of the claim `found`. render/attempts.rs computes the same key.
((found.batch_id / 4096 - 1) % 4294967295 + 1)::bit(32)::int
