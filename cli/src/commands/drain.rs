//! Waits until an installation has no work left, so that it can be retired: `awa drain`.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;

use awa::{Client, Error, QueueCounts};
use awa_core::Fault;
use awa_core::ask::ReadNextDue;
use clap::Args;
use serde_json::json;
use tokio::time::Instant;

use super::{Done, Invocation, shown};
use crate::output::Failed;
use crate::wording::counted;

const TIMED_OUT: u8 = 5;
const LOOK_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// Give up after this time, list what is left and exit with 5. Default: no limit.
    #[arg(long, value_name = "DURATION", value_parser = crate::options::times::duration)]
    timeout: Option<Duration>,
}

/// What an installation still has to do.
#[derive(PartialEq)]
struct Left {
    counts: BTreeMap<String, QueueCounts>,
    paused: BTreeSet<String>,
    /// Schedules that are not paused.
    schedules: Vec<String>,
    /// Whether a request or a wake-up is pending, which may make a job live again.
    is_pending: bool,
}

impl Left {
    async fn read(client: &Client) -> Result<Self, Error> {
        let outlines = client.schedule_outlines().await?;
        let mut schedules = Vec::from_iter(outlines.into_iter().map(|status| status.schedule));
        schedules.retain(|schedule| schedule.paused_by.is_none());
        let queues = client.queues().await?;
        let names: Vec<_> = queues.iter().map(|status| status.queue.as_str().to_owned()).collect();
        let mut counts = BTreeMap::new();
        for (name, counted) in names.iter().zip(client.counts_many(&names).await?) {
            let wrong =
                |wrong| Error::fault(format!("count queue {name}"), Fault::CountsBelowZero(wrong));
            counts.insert(name.clone(), counted.map_err(wrong)?);
        }
        let read = client.run(ReadNextDue).await?;
        let (_, _, is_pending) = read.map_err(|why| Error::refused("look for wake-ups", why))?;
        let paused = queues.iter().filter(|status| !status.pauses.is_empty());
        Ok(Self {
            counts,
            paused: paused.map(|status| status.queue.as_str().to_owned()).collect(),
            schedules: schedules.into_iter().map(|it| it.name).collect(),
            is_pending,
        })
    }

    /// The unfinished jobs of each queue that has any, by state.
    fn jobs(&self) -> BTreeMap<&str, BTreeMap<&'static str, i64>> {
        let unfinished = |n: &QueueCounts| {
            let states = ["available", "scheduled", "retryable", "running", "waiting_external"];
            n.named()
                .into_iter()
                .filter(|(state, jobs)| states.contains(state) && *jobs > 0)
                .collect()
        };
        let jobs = self.counts.iter().map(|(queue, counts)| (queue.as_str(), unfinished(counts)));
        jobs.filter(|(_, states): &(_, BTreeMap<_, _>)| !states.is_empty()).collect()
    }

    fn lines(&self) -> Vec<String> {
        let of_queue = |(queue, states): (&str, BTreeMap<&str, i64>)| {
            let states: Vec<_> =
                states.iter().map(|(state, jobs)| format!("{jobs} {state}")).collect();
            let paused = if self.paused.contains(queue) { " (paused)" } else { "" };
            format!("queue {}{paused}: {}", shown(queue), states.join(", "))
        };
        let of_schedule = |name: &String| format!("schedule {}: pause or remove it", shown(name));
        let pending =
            self.is_pending.then(|| "requests or wake-ups that a worker has yet to run".to_owned());
        let queues = self.jobs().into_iter().map(of_queue);
        queues.chain(self.schedules.iter().map(of_schedule)).chain(pending).collect()
    }
}

pub(super) async fn drain(invocation: &Invocation, options: &Drain) -> Done {
    let client = invocation.client().await?;
    let (begun, mut before) = (Instant::now(), None);
    let (left, is_drained) = loop {
        let left =
            Left::read(&client).await.map_err(|error| Failed::other("count the jobs", error))?;
        let lines = left.lines();
        // A job can create another between two of the reads, so only two equal results count.
        if lines.is_empty() && before.as_ref() == Some(&left) {
            break (left, true);
        }
        if !lines.is_empty() {
            if options.timeout.is_some_and(|timeout| begun.elapsed() >= timeout) {
                break (left, false);
            }
            if before.is_none() && invocation.progress.is_told() {
                let on = invocation.list.first().map(|listed| format!("{}: ", listed.name));
                eprintln!("awa: {}waiting for\n  {}", on.unwrap_or_default(), lines.join("\n  "));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        before = Some(left);
    };
    let failed: i64 = left.counts.values().map(|counts| counts.failed).sum();
    let text = match (is_drained, failed) {
        (true, 0) => "No work is left.".to_owned(),
        (true, _) => {
            format!("No work is left. {} can still be retried.", counted(failed, "failed job"))
        }
        (false, _) => format!("Timed out waiting for\n  {}", left.lines().join("\n  ")),
    };
    let value = json!({ "drained": is_drained, "jobs": left.jobs(), "schedules": left.schedules, "failed": failed });
    invocation.say(&text, &value)?;
    Ok(ExitCode::from(if is_drained { 0 } else { TIMED_OUT }))
}
