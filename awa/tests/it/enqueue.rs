//! Enqueuing from Rust and from SQL.

mod producers;
mod repeats;
mod shared_enqueues;
mod sql_function;
