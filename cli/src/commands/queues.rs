//! Lists queues.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use awa::{Histogram, JobTimes, LimitedQueue, Pause, QueueStatus, UnsupportedKind};
use serde_json::{Map, Value, json};
use unicode_width::UnicodeWidthStr as _;

use super::limits::report::{self, Groups};
use super::{Done, Invocation, counts_told, pause, shown, wrong_counts_told};
use crate::draw::{padded, thousands};
use crate::output::{Failed, is_terminal};
use crate::wording::counted;

/// The counts that the text shows; JSON has all.
const COLUMNS: [&str; 5] = ["available", "scheduled", "retryable", "running", "failed"];
/// Interval at which `--watch` lists them again.
const WATCH_EVERY: Duration = Duration::from_secs(1);
/// `--watch` rereads unsupported kinds and groups after this many times as long as it took, because both scan jobs.
const REST_FACTOR: u32 = 25;
/// Clears a terminal and goes to its first line.
const CLEAR: &str = "\u{1b}[2J\u{1b}[H";

/// Lists all queues once or, to watch them, each second until the command is interrupted.
pub(super) async fn queues(invocation: &Invocation, watch: bool) -> Done {
    let client = invocation.client().await?;
    let (mut unsupported, mut groups, mut due) = (None, None, Instant::now());
    loop {
        let (queues, limited) = (client.queues().await?, client.limited_queues().await?);
        let begun = Instant::now();
        if begun >= due {
            // The counts are wanted most when the server is too slow for this.
            let warn = |error: awa::Error| eprintln!("awa: {}", Failed::from(error));
            unsupported = client.unsupported_kinds().await.map_err(warn).ok();
            groups = report::read_groups(&client, &limited).await.map_err(warn).ok();
            due = begun + begun.elapsed() * REST_FACTOR;
        }
        let (text, all) = told(&queues, unsupported.as_deref(), &limited, groups.as_ref());
        let clear = if watch && is_terminal() { CLEAR } else { "" };
        invocation.say(&format!("{clear}{text}"), &Value::Object(all))?;
        if !watch {
            let is_wrong = queues.iter().any(|status| status.counts.is_err());
            return Ok(ExitCode::from(u8::from(is_wrong)));
        }
        tokio::time::sleep(WATCH_EVERY).await;
    }
}

/// The queues as text and as JSON. Unsupported kinds that could not be read are null there.
fn told(
    queues: &[QueueStatus],
    unsupported: Option<&[UnsupportedKind]>,
    limited: &[LimitedQueue],
    groups: Option<&Groups>,
) -> (String, Map<String, Value>) {
    let width = queues.iter().map(|status| shown(status.queue.as_str()).width()).max();
    let line = |name: &str, cells: Vec<String>| {
        let cells: String = cells.iter().map(|cell| format!(" {cell:>11}")).collect();
        padded(name, width.unwrap_or(0).max("queue".len())) + &cells
    };
    let heads = COLUMNS.into_iter().chain(["oldest", "workers", "run p50/p99", "wait p50/p99"]);
    let heads = heads.map(str::to_owned);
    let (mut text, mut all) = (vec![line("queue", heads.collect())], Map::new());
    let is_footer = |held: &&Pause| held.is_of_copy() && is_terminal();
    for status in queues {
        let mut fields = fields(status);
        let cell = |name: &str| fields[name].as_i64().map_or("invalid".to_owned(), thousands);
        let mut cells: Vec<_> = COLUMNS.into_iter().map(cell).collect();
        cells.push(status.oldest_waiting.map_or("-".to_owned(), brief));
        cells.push(thousands(status.workers));
        let times = status.all_times();
        cells.extend([&times.run, &times.wait].map(half_and_most));
        text.push(line(&shown(status.queue.as_str()), cells));
        text.extend(
            status
                .counts
                .as_ref()
                .err()
                .map(|wrong| crate::suggest::in_text(&format!("  {wrong}"))),
        );
        if let Some(jobs @ 1..) = fields["waiting_external"].as_i64() {
            text.push(format!("  {} waiting for a signal or another job", counted(jobs, "job")));
        }
        if !status.counts_age.is_zero() {
            text.push(format!("  counted {} ago (large backlog)", brief(status.counts_age)));
        }
        let pauses = status.pauses.iter().filter(|held| !is_footer(held));
        text.extend(pauses.map(|held| format!("  {}", pause::pause_text(held))));
        text.extend(report::of_queue(status.queue.as_str(), limited, groups, &mut fields));
        let kinds =
            || unsupported.into_iter().flatten().filter(|of| of.queue == status.queue.as_str());
        text.extend(kinds().map(|of| {
            let (jobs, kind) = (counted(of.jobs, "job"), shown(&of.kind));
            format!("  workers could not run {jobs} of kind {kind}: {}", shown(&of.why))
        }));
        let listed = kinds().map(|of| json!({ "kind": of.kind, "jobs": of.jobs, "why": of.why }));
        fields["unsupported"] = unsupported.map_or(Value::Null, |_| listed.collect());
        all.insert(status.queue.as_str().to_owned(), fields);
    }
    text.extend(
        queues.iter().flat_map(|status| &status.pauses).find(is_footer).map(pause::pause_text),
    );
    (text.join("\n"), all)
}

/// The median and the 99th percentile, such as `12ms/1.5s`; blank if nothing was counted.
fn half_and_most(times: &Histogram) -> String {
    let told = [50, 99].map(|percent| times.percentile(percent).map(precise));
    told.into_iter().flatten().collect::<Vec<_>>().join("/")
}

/// A short time span: `0.1ms`, `12ms`, `1.5s`; a longer one as [`brief`] gives it.
fn precise(span: Duration) -> String {
    match span.as_secs_f64() {
        s @ ..0.01 => format!("{:.1}ms", s * 1_000.0),
        s @ 0.01..1.0 => format!("{:.0}ms", s * 1_000.0),
        s @ 1.0..10.0 => format!("{s:.1}s"),
        _ => brief(span),
    }
}

/// A time span in its largest unit: `7s`, `12min`, `5h`, `3d`.
pub(super) fn brief(span: Duration) -> String {
    match span.as_secs() {
        s @ 0..120 => format!("{s}s"),
        s @ 120..7_200 => format!("{}min", s / 60),
        s @ 7_200..172_800 => format!("{}h", s / 3_600),
        s => format!("{}d", s / 86_400),
    }
}

/// Times as JSON: how many jobs ran and were claimed, and percentiles in seconds; null if there were none.
fn times_json(times: &JobTimes) -> Value {
    let seconds = |times: &Histogram, percent| times.percentile(percent).map(|t| t.as_secs_f64());
    json!({
        "ran": times.run.count(),
        "run_p50_s": seconds(&times.run, 50),
        "run_p99_s": seconds(&times.run, 99),
        "claimed": times.wait.count(),
        "wait_p50_s": seconds(&times.wait, 50),
        "wait_p99_s": seconds(&times.wait, 99),
    })
}

/// A queue as JSON: the same as `awa counts` gives, its oldest waiting job, the number of workers, and times of its latest jobs.
fn fields(status: &QueueStatus) -> Value {
    let (_, mut fields) = match &status.counts {
        Ok(counts) => counts_told(counts, status.restored),
        Err(wrong) => wrong_counts_told(wrong),
    };
    fields["counts_age_s"] = json!(status.counts_age.as_secs_f64());
    fields["oldest_waiting_s"] = json!(status.oldest_waiting.map(|waits| waits.as_secs_f64()));
    fields["oldest_job"] = json!(status.oldest_job.map(|job| job.0));
    fields["paused"] = status.pauses.iter().map(pause::pause_json).collect();
    fields["workers"] = json!(status.workers);
    fields["times"] = times_json(&status.all_times());
    fields["times"]["kinds"] =
        status.times.iter().map(|(kind, times)| (kind.clone(), times_json(times))).collect();
    fields
}
