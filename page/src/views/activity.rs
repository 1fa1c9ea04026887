//! Throughput, failures, backlog and latency over time, for one queue or all queues.

use awa::{ActivityRange, ActivitySample};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::query;
use crate::App;
use crate::chart::{Chart, Series, Shape, Unit};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{counted, shown, span, thousands};

/// The requested range, or `None` if the parameter is invalid.
pub(super) fn range(asked: &Fields) -> Option<ActivityRange> {
    match text(asked, "range") {
        "" => Some(ActivityRange::Hour),
        word => ActivityRange::ALL.iter().copied().find(|range| range.as_str() == word),
    }
}

pub(super) fn unknown_range(section: Section) -> Page {
    let why = "The range must be hour, day or week.";
    layout::failed(section, StatusCode::BAD_REQUEST, "Invalid range", why)
}

/// The section with the charts. If they cannot be read, it says so and leaves the rest of the view intact.
pub(super) async fn charts(
    app: &App,
    viewer: &Viewer,
    queue: Option<&str>,
    range: ActivityRange,
) -> Markup {
    let link = |range: &ActivityRange| {
        let fields = query(&[("name", queue.unwrap_or_default()), ("range", range.as_str())]);
        format!("{}{}{fields}", viewer.root, if queue.is_some() { "queue" } else { "now" })
    };
    let read = app.feed.activity(&app.client, queue, range).await;
    html! {
        div.activity {
            h2 { @if queue.is_some() { "Activity" } @else { "Activity of all queues" } }
            nav.states aria-label="Time range" {
                @for other in ActivityRange::ALL {
                    a href=(link(other)) aria-current=[(*other == range).then_some("page")] { "Last " (other.as_str()) }
                }
            }
        }
        @match read {
            Err(error) => p.lede { "Could not read the activity: " (shown(&format!("{error:#}"))) },
            Ok(samples) if samples.iter().any(|sample| sample.is_recorded) => (Activity::new(&samples, range).render()),
            Ok(_) => p.lede {
                "No activity was recorded in the last " (range.as_str())
                ". Charts appear about a minute after a worker has seen its first job."
            },
        }
    }
}

struct Activity<'a> {
    samples: &'a [ActivitySample],
    range: ActivityRange,
    /// The start of each period, to the minute.
    periods: Vec<String>,
}

fn mean(seconds: f64, count: f64) -> Option<f64> {
    (count > 0.0).then(|| seconds / count)
}

fn wait(sample: &ActivitySample) -> Option<f64> {
    mean(sample.wait_seconds, sample.claimed)
}

fn run(sample: &ActivitySample) -> Option<f64> {
    mean(sample.run_seconds, sample.ran)
}

fn backlog(sample: &ActivitySample) -> Option<String> {
    let bound = if sample.is_lower_bound { "at least " } else { "" };
    Some(format!("{bound}{}", thousands(sample.backlog?)))
}

impl<'a> Activity<'a> {
    fn new(samples: &'a [ActivitySample], range: ActivityRange) -> Self {
        let minute = |sample: &ActivitySample| {
            sample.start().utc().rsplit_once(':').map(|(minute, _)| minute.to_owned())
        };
        Self {
            samples,
            range,
            periods: samples.iter().map(|it| minute(it).unwrap_or_default()).collect(),
        }
    }

    fn sum(&self, of: fn(&ActivitySample) -> f64) -> f64 {
        self.samples.iter().map(of).sum()
    }

    fn series(&self, name: &'static str, of: fn(&ActivitySample) -> Option<f64>) -> Series {
        Series { name, values: self.samples.iter().map(of).collect() }
    }

    /// One sentence for each chart.
    fn summaries(&self) -> [String; 4] {
        let (completed, failed) = (self.sum(|it| it.completed), self.sum(|it| it.failed));
        let failures = match (failed.round() as i64, 100.0 * failed / (completed + failed)) {
            (0, _) => "No attempt failed.".to_owned(),
            (n, ..0.1) => format!("{} failed (under 0.1%).", counted(n, "attempt")),
            (n, percent) => format!("{} failed ({percent:.1}%).", counted(n, "attempt")),
        };
        let peak = self.samples.iter().max_by_key(|sample| sample.backlog).and_then(backlog);
        let time = |seconds, count| {
            mean(self.sum(seconds), self.sum(count)).map(|s| Unit::Seconds.format(s))
        };
        let latency = match (
            time(|it| it.wait_seconds, |it| it.claimed),
            time(|it| it.run_seconds, |it| it.ran),
        ) {
            (Some(wait), Some(run)) => format!("On average, jobs waited {wait} and ran for {run}."),
            (Some(wait), None) => format!("On average, jobs waited {wait}."),
            (None, Some(run)) => format!("On average, jobs ran for {run}."),
            (None, None) => "No job was claimed.".to_owned(),
        };
        [
            format!("{} completed.", counted(completed.round() as i64, "job")),
            failures,
            peak.map_or("The backlog was not measured.".to_owned(), |peak| {
                format!("The backlog peaked at {peak}.")
            }),
            latency,
        ]
    }

    fn charts(&self) -> [Chart<'_>; 4] {
        let (ago, partial) = match self.range {
            ActivityRange::Hour => (["1 h ago", "30 min ago"], 2),
            ActivityRange::Day => (["24 h ago", "12 h ago"], 1),
            _ => (["7 days ago", "3.5 days ago"], 1),
        };
        let period = match self.range {
            ActivityRange::Hour => "minute".to_owned(),
            range => span(range.period()),
        };
        let chart = |title, legend, summary, series| Chart {
            title,
            legend,
            summary,
            series,
            ago,
            unit: Unit::Jobs,
            shape: Shape::Bars { partial },
            periods: &self.periods,
            recorded: self.samples.iter().map(|sample| sample.is_recorded).collect(),
        };
        let [throughput, failures, backlog, latency] = self.summaries();
        let completed = vec![self.series("completed", |it| Some(it.completed))];
        let failed = vec![self.series("failed", |it| Some(it.failed))];
        let available = vec![self.series("available", |it| Some(it.backlog? as f64))];
        let times = vec![self.series("wait", wait), self.series("run", run)];
        let is_cut = self.samples.iter().any(|sample| sample.is_lower_bound);
        let peaks = html! {
            "Peak number of available jobs per " (period)
            @if is_cut { "; the highest values are lower bounds" }
        };
        let keys = html! { span.key { "Mean wait" } span.key.run { "Mean run time" } };
        [
            chart("Throughput", html! { "Completed jobs per " (period) }, throughput, completed),
            chart("Failures", html! { "Failed attempts per " (period) }, failures, failed),
            Chart {
                shape: Shape::Lines,
                recorded: self.samples.iter().map(|sample| sample.backlog.is_some()).collect(),
                ..chart("Backlog", peaks, backlog, available)
            },
            Chart {
                shape: Shape::Lines,
                unit: Unit::Seconds,
                ..chart("Latency", keys, latency, times)
            },
        ]
    }

    fn render(&self) -> Markup {
        let charts = self.charts();
        let time =
            |seconds: Option<f64>| seconds.map_or("–".to_owned(), |s| Unit::Seconds.format(s));
        let rows =
            self.samples.iter().zip(&self.periods).rev().filter(|(sample, _)| sample.is_recorded);
        html! {
            p.lede { @for chart in &charts { (chart.summary) " " } }
            div.charts { @for chart in &charts { (chart.render()) } }
            p.soft { "Pale bars are still being reported. Shaded periods have no data: no worker was running, or nothing has happened since." }
            details.fold {
                summary { "Show as a table" }
                table.list {
                    thead { tr { th { "From (UTC)" } th.n { "Completed" } th.n { "Failed" } th.n { "Backlog" } th.n { "Wait" } th.n { "Run" } } }
                    tbody { @for (sample, period) in rows { tr {
                        td.wide { (period) }
                        td.n data-l="Completed" { (Unit::Jobs.format(sample.completed)) }
                        td.n data-l="Failed" { (Unit::Jobs.format(sample.failed)) }
                        td.n data-l="Backlog" { (backlog(sample).unwrap_or("–".to_owned())) }
                        td.n data-l="Wait" { (time(wait(sample))) }
                        td.n data-l="Run" { (time(run(sample))) }
                    } } }
                }
            }
        }
    }
}
