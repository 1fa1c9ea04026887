//! The installation and the jobs of a measurement.

use anyhow::{Context, Result};
use awa::{Client, QueueName};
use awa_core::ask::FindLanes;
use awa_core::{LaneId, limits};

use crate::chance::Chance;
use crate::lab::Place;

/// Schema that Awa is installed in.
pub const SCHEMA: &str = "awa";
/// Args of a small job, as in the budgets.
pub const SMALL: usize = 28;
/// A kind of job that does nothing.
pub const KIND: &str = "noop";
/// Error text of a failed attempt.
pub const ERROR: &str = "connection refused: upstream at 10.0.0.7:8443";

/// The name of the queue with this number.
pub fn queue_name(queue: usize) -> String {
    format!("q{queue}")
}

/// Args of about `bytes` bytes, different for each job, so that they don't compress to nothing.
pub fn args(bytes: usize, number: u64) -> String {
    const FRAME: usize = r#"{"n":00000000,"pad":""}"#.len();
    let mut text = format!(r#"{{"n":{:08},"pad":""#, 10_000_000 + number % 90_000_000);
    let mut chance = Chance::new(number, 0);
    text.extend((FRAME..bytes).map(|_| char::from(b'a' + chance.below(26) as u8)));
    text.push_str("\"}");
    text
}

/// Installs Awa with `queues` queues.
pub async fn install(place: &Place, queues: usize) -> Result<()> {
    awa::migrate(&place.url, SCHEMA).await?;
    let client = Client::connect(&place.url, SCHEMA).await?;
    for queue in 0..queues {
        client.declare_queue(&queue_name(queue), 1).await?;
    }
    Ok(())
}

/// The lane of a queue's jobs of the usual priority.
pub async fn lane(client: &Client, queue: usize) -> Result<LaneId> {
    let found = client.run(FindLanes { queue: QueueName::new(&queue_name(queue))? }).await?;
    let lanes = found.map_err(|refusal| anyhow::anyhow!("refused: {refusal}"))?;
    let usual = i64::from(limits::PRIORITY_DEFAULT);
    let lane = lanes.iter().find(|lane| i64::from(lane.priority.0) == usual);
    Ok(lane.context("the queue has no lane of the usual priority")?.lane)
}

/// Generates the rows of completed single jobs in the open slot, which ended between so many hours ago. The lanes must be
/// empty. Returns the first id.
pub async fn write_single_jobs(
    place: &Place,
    lanes: &[LaneId],
    jobs: u64,
    (from_h, to_h): (f64, f64),
) -> Result<i64> {
    const WRITE: &str = include_str!("../../sql/everyday/single_jobs.sql");
    let jobs = i64::try_from(jobs)?;
    let lanes = Vec::from_iter(lanes.iter().map(|lane| lane.0));
    Ok(place.sql.query_one(WRITE, &[&jobs, &lanes, &from_h, &to_h]).await?.get(0))
}

#[cfg(test)]
mod tests {
    use super::args;

    #[test]
    fn args_are_as_long_as_they_should_be() {
        for bytes in [28, 100, 1000, 100_000] {
            assert_eq!(args(bytes, 7).len(), bytes);
        }
        assert_ne!(args(100, 1), args(100, 2));
    }
}
