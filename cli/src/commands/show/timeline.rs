//! A job's timeline as text and JSON.

use awa::{AttemptEnd, AttemptRecord, TimelineEntry, TimelineEvent, Workflow};
use serde::Serialize;
use serde_json::value::RawValue;

use super::{PromiseView, VALUE_WIDTH, raw, step_text};
use crate::draw::{self, Style};
use crate::output::{Failed, error_line, instant, json_shown};
use crate::wording::counted;

/// The width of a time such as `2026-11-30 08:15:00.123`.
const TIME_WIDTH: usize = 23;

/// An entry's line, and those of its log. The bar keeps a log line from passing for an entry.
pub(super) fn lines(entry: &TimelineEntry, workflow: &Workflow, style: Style) -> Vec<String> {
    let at = entry
        .at
        .map(|at| format!("{}.{:03}", at.utc(), at.unix_us().rem_euclid(1_000_000) / 1_000));
    let mut lines = vec![format!(
        "{:TIME_WIDTH$}  {}",
        at.unwrap_or_default(),
        text(&entry.event, workflow, style)
    )];
    if let TimelineEvent::Attempt(AttemptRecord { log: Some(log), .. }) = &entry.event {
        let omitted = (log.omitted > 0)
            .then(|| format!("  ({} omitted)", counted(log.omitted.cast_signed(), "earlier byte")));
        let line = |line: &str| {
            format!("  | {}", draw::shown(&line.replace('\t', "    "), usize::MAX, style))
        };
        lines.extend(omitted.into_iter().chain(log.text.lines().map(line)));
    }
    lines
}

fn text(event: &TimelineEvent, workflow: &Workflow, style: Style) -> String {
    match event {
        TimelineEvent::Retried => "retried manually".to_owned(),
        TimelineEvent::Enqueued => "enqueued".to_owned(),
        TimelineEvent::Attempt(AttemptRecord { number, end, duration, error, .. }) => {
            let verb = if matches!(end, AttemptEnd::Running) {
                "is "
            } else if matches!(end, AttemptEnd::Deferred | AttemptEnd::Cancelled) {
                "was "
            } else {
                ""
            };
            let duration = duration.map(|took| format!(" after {:.3} s", took.as_secs_f64()));
            let error = error.as_deref().map(|error| format!(": {}", error_line(error, style)));
            format!(
                "attempt {number} {verb}{}{}{}",
                end.as_str(),
                duration.unwrap_or_default(),
                error.unwrap_or_default()
            )
        }
        TimelineEvent::Error(error) => format!("error: {}", error_line(error, style)),
        TimelineEvent::Step(step) => match workflow.doubt_about(step) {
            Some(doubt) => format!("{}: {doubt}", step_text(step, style)),
            None => step_text(step, style),
        },
        TimelineEvent::Finished { state, result: None } => state.to_string(),
        TimelineEvent::Finished { state, result: Some(json) } => {
            format!("{state}: {}", draw::shown(&json_shown(json, style), VALUE_WIDTH, style))
        }
        other => draw::shown(&format!("{other:?}"), VALUE_WIDTH, style),
    }
}

#[derive(Serialize)]
pub(super) struct EntryView<'a> {
    at: Option<String>,
    #[serde(flatten)]
    event: EventView<'a>,
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum EventView<'a> {
    Enqueued,
    Attempt {
        attempt: i64,
        end: &'static str,
        duration_s: Option<f64>,
        error: Option<&'a str>,
        log: Option<&'a str>,
        log_bytes_omitted: u64,
    },
    Error {
        error: &'a str,
    },
    Step {
        step: PromiseView<'a>,
    },
    Finished {
        state: &'static str,
        result: Option<&'a RawValue>,
    },
    Retried,
    Other,
}

impl<'a> EntryView<'a> {
    pub(super) fn of(entry: &'a TimelineEntry) -> Result<Self, Failed> {
        let event = match &entry.event {
            TimelineEvent::Enqueued => EventView::Enqueued,
            TimelineEvent::Attempt(AttemptRecord { number, end, duration, error, log, .. }) => {
                EventView::Attempt {
                    attempt: *number,
                    end: end.as_str(),
                    duration_s: duration.map(|took| took.as_secs_f64()),
                    error: error.as_deref(),
                    log: log.as_ref().map(|log| log.text.as_str()),
                    log_bytes_omitted: log.as_ref().map_or(0, |log| log.omitted),
                }
            }
            TimelineEvent::Error(error) => EventView::Error { error },
            TimelineEvent::Step(step) => EventView::Step { step: PromiseView::of(step)? },
            TimelineEvent::Finished { state, result } => {
                EventView::Finished { state: state.as_str(), result: raw(result.as_deref())? }
            }
            TimelineEvent::Retried => EventView::Retried,
            _ => EventView::Other,
        };
        Ok(Self { at: entry.at.map(instant), event })
    }
}
