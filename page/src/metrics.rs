//! Serves gauges for Prometheus, from the readings that the views share.
//!
//! The leader's gauges are summed over processes, and a dashboard cannot know whether the leader is scraped. These gauges
//! therefore have names of their own, `awa_db_*`, and every dashboard reports the same values.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa::engine::SlotState;
use awa::{Problem, QueueStatus, Severity};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt as _;

use crate::feed::{Findings, Slots};
use crate::installations::read_each;
use crate::limited::Limited;
use crate::{App, layout};

/// How long a scrape of several installations waits for one: half of Prometheus's default timeout.
const READ_WITHIN: Duration = Duration::from_secs(5);

pub(crate) async fn metrics(State(app): State<Arc<App>>) -> Response {
    app.refresh_findings().await;
    match Gauges::read(app).await {
        Ok(gauges) => respond([gauges]),
        Err(error) => layout::plain(StatusCode::SERVICE_UNAVAILABLE, &format!("{error:#}")),
    }
}

/// An installation that cannot be read has only `awa_db_up`.
pub(crate) async fn of_all(State(root): State<Arc<App>>) -> Response {
    let read = read_each(&root, READ_WITHIN, Gauges::read).await;
    respond(read.into_iter().map(|(app, read)| read.unwrap_or_else(|_| Gauges::new(&app, false))))
}

fn respond(all: impl IntoIterator<Item = Gauges>) -> Response {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], render(all)).into_response()
}

fn render(all: impl IntoIterator<Item = Gauges>) -> String {
    let mut lines = BTreeMap::<_, String>::new();
    for (name, series) in all.into_iter().flat_map(|gauges| gauges.values) {
        let lines = lines.entry(name).or_insert_with(|| format!("# TYPE {name} gauge\n"));
        lines.extend(series.iter().map(|(labels, value)| format!("{name}{{{labels}}} {value}\n")));
    }
    lines.into_values().collect()
}

/// The gauges of one installation.
struct Gauges {
    installation: Option<String>,
    /// By metric name and rendered labels.
    values: BTreeMap<&'static str, BTreeMap<String, f64>>,
}

impl Gauges {
    fn new(app: &App, is_up: bool) -> Self {
        let installation = app.client.installation().map(str::to_owned);
        let mut gauges = Self { installation, values: BTreeMap::new() };
        gauges.add("awa_db_up", &[], f64::from(is_up));
        gauges
    }

    /// Only the queues are required. Another part that fails is left out, and counts as a check that could not run.
    async fn read(app: Arc<App>) -> Result<Self, Arc<awa::Error>> {
        let slots = async { app.feed.slots(&app.client, app.retention().await?.failed).await };
        let (queues, slots, findings) =
            tokio::try_join!(app.feed.queues(&app.client), slots.map(Ok), app.findings().map(Ok))?;
        let mut gauges = Self::new(&app, true);
        for status in &queues.all {
            gauges.queue(status, queues.limited.get(status.queue.as_str()));
        }
        match slots {
            Ok(slots) => gauges.ring(&slots),
            Err(error) => gauges.omit("the ring", &error),
        }
        match findings {
            Ok(findings) => gauges.findings(&findings),
            Err(error) => gauges.omit("the findings", &error),
        }
        Ok(gauges)
    }

    fn omit(&mut self, part: &str, error: &awa::Error) {
        let installation = self.installation.as_deref();
        tracing::warn!(installation, error = %format_args!("{error:#}"), "the metrics omit {part}");
        self.finding(Problem::NotSeen, Severity::Warning);
    }

    fn add(&mut self, name: &'static str, labels: &[(&str, &str)], value: f64) {
        let label = |(name, value): &(&str, &str)| {
            let value = value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            format!("{name}=\"{value}\"")
        };
        let installation = self.installation.as_deref().map(|name| ("installation", name));
        let labels = labels.iter().chain(&installation).map(label).collect::<Vec<_>>().join(",");
        *self.values.entry(name).or_default().entry(labels).or_default() += value;
    }

    fn queue(&mut self, status: &QueueStatus, limited: Option<&Limited>) {
        let queue = ("queue", status.queue.as_str());
        for (state, jobs) in status.counts.iter().flat_map(awa::QueueCounts::named) {
            self.add("awa_db_jobs", &[queue, ("state", state)], jobs as f64);
        }
        let waits = status.oldest_waiting.unwrap_or_default();
        self.add("awa_db_oldest_waiting_seconds", &[queue], waits.as_secs_f64());
        self.add("awa_db_paused", &[queue], f64::from(!status.pauses.is_empty()));
        self.add("awa_db_workers", &[queue], status.workers as f64);
        self.add("awa_db_limited", &[queue], f64::from(limited.is_some()));
        let max = limited.and_then(|of| of.limits.queue_limit().max_running());
        if let (Some(max), Ok(counts)) = (max, &status.counts) {
            self.add("awa_db_limit_utilization", &[queue], counts.running as f64 / f64::from(max));
        }
    }

    fn ring(&mut self, Slots { view, loads, .. }: &Slots) {
        let ring = ("ring", view.ring.as_str());
        for state in [SlotState::Open, SlotState::Sealed, SlotState::Pruned] {
            let slots = view.slots.iter().filter(|slot| slot.state == state).count();
            self.add("awa_db_ring_slots", &[ring, ("state", state.as_str())], slots as f64);
        }
        self.add("awa_db_ring_bytes", &[ring], loads.iter().map(|load| load.bytes as f64).sum());
    }

    fn findings(&mut self, findings: &Findings) {
        for found in &findings.all {
            self.finding(found.problem, found.severity);
        }
    }

    fn finding(&mut self, problem: Problem, severity: Severity) {
        let labels = [("problem", problem.as_str()), ("severity", severity.as_str())];
        self.add("awa_db_findings", &labels, 1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_can_hold_any_name() {
        let mut gauges = Gauges { installation: None, values: BTreeMap::new() };
        gauges.add("g", &[("queue", "a\"}\\\né"), ("state", "b")], 1.5);
        assert_eq!(
            render([gauges]),
            "# TYPE g gauge\ng{queue=\"a\\\"}\\\\\\né\",state=\"b\"} 1.5\n"
        );
    }
}
