//! Cancellations, requests and moves of jobs.

mod cancel;
mod moves;
