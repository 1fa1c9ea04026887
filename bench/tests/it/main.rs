//! Runs small cases of `awa-bench` to check that they report their targets, whatever the figures.
#![allow(clippy::unwrap_used)]

mod production;
