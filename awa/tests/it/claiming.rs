//! Claims: order, visibility, priorities and shards.

mod aging;
mod bad_rows;
mod claims;
mod polls;
mod segments;
mod shards;
