//! `awa enqueue --dry-run`: checks the whole input and its queues, and shows the first jobs.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::process::ExitCode;

use awa::QueueName;
use awa::engine::Shard;
use awa::engine::ask::FindOpenLanes;
use awa::engine::ops::lane_of;
use serde::Serialize;
use serde_json::value::RawValue;

use super::Source;
use crate::commands::{Done, Place, shown};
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

pub(crate) async fn dry_run(place: &Place, input: &Input) -> Done {
    let (source, mut origin) = Source::open(place, input)?;
    let bar = place.progress.bar("Reading", origin.length(), Unit::Bytes);
    let mut reader = source.first_reader(bar.wrap_read(origin.reader()))?;
    let (mut view, mut first_lines, mut has_keys) =
        (View { dry_run: true, valid: 0, sample: Vec::new() }, BTreeMap::new(), false);
    while let Some(job) = reader.next_job().map_err(|error| source.invalid(&error))? {
        let (line, queue) = (job.line, job.queue.as_ref().unwrap_or(&source.queue));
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
        if let Entry::Vacant(entry) = first_lines.entry((queue.clone(), job.shard)) {
            entry.insert(line);
            if first_lines.len() % CHECK_EVERY == 0 {
                check_queues(place, &source, &first_lines).await?;
            }
        }
        (view.valid, has_keys) = (view.valid + 1, has_keys || job.key.is_some());
        job.into_job(source.queue.as_str())
            .map(drop)
            .map_err(|error| source.at(line, &error.to_string()))?;
    }
    bar.finish_and_clear();
    check_queues(place, &source, &first_lines).await?;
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
    place.say(&text, &view)?;
    Ok(ExitCode::SUCCESS)
}

/// Checks each queue and shard. An error names the first line that has them.
async fn check_queues(
    place: &Place,
    source: &Source,
    first_lines: &BTreeMap<(QueueName, Shard), usize>,
) -> Result<(), Failed> {
    let client = place.client().await?;
    for ((queue, shard), line) in first_lines {
        let lanes = client
            .run(FindOpenLanes { queue: queue.clone() })
            .await?
            .map_err(|why| awa::Error::refused("find a queue", why))?;
        if let Err(error) = lane_of(queue, &lanes, 1, *shard) {
            return Err(source.at(*line, &error.to_string()).caused_by(&error.into()));
        }
    }
    Ok(())
}
