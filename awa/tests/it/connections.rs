//! Connections: pooling, timeouts, failover, poolers and server settings.

mod commits;
mod durability;
mod late_claims;
mod limits;
mod lost_clients;
mod lost_servers;
mod open_transactions;
mod outcomes;
mod pgbouncer;
mod pipelining;
mod pooled_windows;
mod read_only;
mod refusals;
mod sessions;
mod settings;
mod sqlx_pool;
mod sqlx_tls;
mod sqlx_warnings;
mod stalled;
