//! An ordinary day: jobs with unique keys, reads of the day's history, and a paused queue.

mod day;
mod page;
mod paused;
mod search;

use anyhow::Result;

use crate::scenario::Bench;
use crate::scenario::production::enqueues::keyed_concurrently;

pub(crate) const SCENARIO: &str = "everyday";
pub(crate) const NOTE: &str =
    "with unique keys, a call is one enqueue. A history's units are reads.";

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    keyed_concurrently(bench, SCENARIO).await?;
    day::run(bench).await?;
    search::run(bench).await?;
    paused::run(bench).await
}
