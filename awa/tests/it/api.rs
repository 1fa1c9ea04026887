//! The public API: its surface, operator calls, filters and the `testing` module.

mod content;
mod effects;
mod filters;
pub mod find;
mod job_types;
mod operate;
mod parsers;
mod run_now;
mod selections;
mod surface;
mod testing;
mod timeline;
mod times;
