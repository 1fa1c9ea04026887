//! Tests of the rendered SQL. None needs a server.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod cold_render;
mod every_step;
mod hot_render;
mod snapshots;
