//! Promises, and the jobs that wait for them.

mod address;
mod children;
mod open_retries;
mod overview;
mod promise;
mod repair;
mod wake_up;
