//! Attempt outcomes, retries and cancellation.

mod cancels;
mod exit_pairs;
mod exits;
mod requests;
mod retry_races;
