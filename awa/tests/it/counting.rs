//! Exact counts and their rollup.

mod changed_by_hand;
mod counts;
mod rollup;
