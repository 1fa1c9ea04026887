//! Exact counts and their rollup.

mod changed_by_hand;
mod counts;
mod random_history;
mod rollup;
