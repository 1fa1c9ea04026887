//! Enqueuing from Rust and from SQL.

mod isolation;
mod next_page;
mod options;
mod producers;
mod repeats;
mod scheduled;
mod shared_enqueues;
mod sql_function;
mod to_sql;
mod ways;
