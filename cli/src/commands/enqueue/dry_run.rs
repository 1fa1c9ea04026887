//! `awa enqueue --dry-run`: checks the whole input and its queues, and shows the first jobs.

use std::collections::BTreeSet;
use std::process::ExitCode;

use awa::{Client, QueueName};
use awa_core::Shard;
use awa_core::ask::FindOpenLanes;
use awa_core::ops::lane_of;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::sync::OnceCell;

use super::Source;
use crate::commands::{Done, Invocation, shown};
use crate::draw::{self, Style};
use crate::options::workflows::Input;
use crate::output::Failed;
use crate::progress::Unit;
use crate::wording::counted;

const SHOWN_JOBS: usize = 3;
const ARGS_WIDTH: usize = 160;
/// The queues are checked after each so many distinct queues and shards, so that endless undeclared names are not all kept.
const CHECK_EVERY: usize = 1_000;

#[derive(Serialize)]
struct View {
    dry_run: bool,
    valid: u64,
    sample: Vec<Sample>,
}

#[derive(Serialize)]
struct Sample {
    line: usize,
    queue: String,
    kind: String,
    args: Box<RawValue>,
}

/// The distinct queues and shards of the input.
#[derive(Default)]
struct Destinations {
    seen: BTreeSet<(QueueName, Shard)>,
    /// Those that are new since the last check, each with its first line.
    unchecked: Vec<(QueueName, Shard, usize)>,
}

pub(crate) async fn dry_run(invocation: &Invocation, input: &Input) -> Done {
    let (source, mut origin) = Source::open(invocation, input)?;
    let bar = invocation.progress.bar("Reading", origin.length(), Unit::Bytes);
    let mut reader = source.first_reader(bar.wrap_read(origin.reader()))?;
    let mut view = View { dry_run: true, valid: 0, sample: Vec::new() };
    let mut destinations = Destinations::default();
    let mut has_keys = false;
    // Connects at the first check, so that malformed input needs no database.
    let connection = OnceCell::new();
    while let Some(job) = reader.next_job().map_err(|error| source.invalid(&error))? {
        let line = job.line;
        let queue = job.queue.as_ref().unwrap_or(&source.queue);
        if view.sample.len() < SHOWN_JOBS {
            let args = RawValue::from_string(job.args.replace(['\n', '\r', '\t'], " "))
                .map_err(Failed::input)?;
            view.sample.push(Sample {
                line,
                queue: queue.as_str().into(),
                kind: job.kind.as_str().into(),
                args,
            });
        }
        destinations.add(queue, job.shard, line);
        if destinations.unchecked.len() == CHECK_EVERY {
            let client = connection.get_or_try_init(|| invocation.client()).await?;
            check_queues(client, &source, destinations.take_unchecked()).await?;
        }
        view.valid += 1;
        has_keys |= job.key.is_some();
        job.into_job(source.queue.as_str())
            .map(drop)
            .map_err(|error| source.at(line, &error.to_string()))?;
    }
    bar.finish_and_clear();
    let client = connection.get_or_try_init(|| invocation.client()).await?;
    check_queues(client, &source, destinations.take_unchecked()).await?;
    let unless = if has_keys { ", except those whose unique keys are held" } else { "" };
    let mut text = format!("Would enqueue {}{unless}.", counted(view.valid, "job"));
    for Sample { line, queue, kind, args } in &view.sample {
        text += &format!(
            "\n  line {line}: {} in {}: {}",
            shown(kind),
            shown(queue),
            draw::shown(args.get(), ARGS_WIDTH, Style::of_stdout())
        );
    }
    invocation.say(&text, &view)?;
    Ok(ExitCode::SUCCESS)
}

impl Destinations {
    fn add(&mut self, queue: &QueueName, shard: Shard, line: usize) {
        if self.seen.insert((queue.clone(), shard)) {
            self.unchecked.push((queue.clone(), shard, line));
        }
    }

    fn take_unchecked(&mut self) -> Vec<(QueueName, Shard, usize)> {
        std::mem::take(&mut self.unchecked)
    }
}

/// Checks each queue and shard. An error names the first line that has them.
async fn check_queues(
    client: &Client,
    source: &Source,
    destinations: Vec<(QueueName, Shard, usize)>,
) -> Result<(), Failed> {
    for (queue, shard, line) in destinations {
        let lanes = client
            .run(FindOpenLanes { queue: queue.clone() })
            .await?
            .map_err(|why| awa::Error::refused("find a queue", why))?;
        if let Err(error) = lane_of(&queue, &lanes, 1, shard) {
            return Err(source.at(line, &error.to_string()).caused_by(&error.into()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_destination_is_checked_once() {
        let queue = QueueName::new("q").unwrap();
        let mut destinations = Destinations::default();
        destinations.add(&queue, Shard(0), 1);
        destinations.add(&queue, Shard(0), 2);
        assert_eq!(destinations.take_unchecked(), [(queue.clone(), Shard(0), 1)]);
        destinations.add(&queue, Shard(0), 3);
        destinations.add(&queue, Shard(1), 4);
        assert_eq!(destinations.take_unchecked(), [(queue, Shard(1), 4)]);
    }
}
