//! Exact counts and their rollup.

mod changed_by_hand;
mod counts;
mod discards;
mod random_history;
mod rollup;
