//! The public API: its surface, operator calls, filters and the `testing` module.

mod deprecated;
mod filters;
mod job_types;
mod operate;
mod surface;
mod testing;
