//! What the benchmarks and the cost gate share: a private server, the routes to it, and the jobs that are measured.
#![allow(missing_docs, reason = "the crate is not published")]

pub mod chance;
pub mod conditions;
pub mod jobs;
pub mod lab;
pub mod pool;
pub mod route;
