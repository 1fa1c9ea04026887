//! Cancellation safety: every public async call is dropped at each of its await points.

mod calls;
mod coverage;
mod harness;
mod postgres;
mod repeats;
mod stage;
mod stalls;
mod transactions;
