//! Unique keys.

mod changes;
mod key_races;
mod keys;
mod later_holders;
mod one_statement;
mod periods;
mod shared;
mod spares;
mod sql_keys;
mod turns;
