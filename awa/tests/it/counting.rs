//! Exact counts and their rollup.

mod activity;
mod changed_by_hand;
mod counts;
mod discards;
mod lock_order;
mod many_queues;
mod rollup;
mod summaries;
