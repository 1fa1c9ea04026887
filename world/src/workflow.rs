//! Promises, and the jobs that wait for them.

mod address;
mod children;
mod deliberate;
mod doubt;
mod mailbox;
mod open_retries;
mod overview;
mod promise;
pub(crate) mod repair;
mod terms;
mod timers;
mod wake_up;
