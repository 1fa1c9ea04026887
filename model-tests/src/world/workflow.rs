//! Promises, and the jobs that wait for them.

mod promise;
mod wake_up;
