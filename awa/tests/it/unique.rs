//! Unique keys.

mod key_races;
mod keys;
mod sql_keys;
mod turns;
