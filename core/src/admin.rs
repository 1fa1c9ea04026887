//! Operator actions: cancel, retry, pause and remove.

pub(crate) mod cancel;
pub(crate) mod cancel_request;
pub(crate) mod cancel_running;
pub(crate) mod content;
pub(crate) mod dead_letter;
pub(crate) mod delete;
pub(crate) mod filter;
pub(crate) mod outcomes;
pub(crate) mod pause;
pub(crate) mod pause_queue;
pub mod query;
pub(crate) mod queue;
pub mod quote;
pub(crate) mod remove_queue;
pub(crate) mod request;
pub(crate) mod retry;
pub(crate) mod run_requests;
pub(crate) mod seen;
pub(crate) mod surveyed;
pub(crate) mod withdraw;
