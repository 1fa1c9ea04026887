//! Attempt outcomes, retries and cancellation.

mod cancels;
mod exit_pairs;
mod exits;
mod request_order;
mod requests;
mod retry_races;
