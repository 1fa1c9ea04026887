//! Metrics and traces of a service's jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Attempt, Failure, Limits, Rate, Worker};
use awa_core::ops::ClaimLimited;
use awa_core::{QueueName, Window};
use metrics::{
    Counter, CounterFn, Gauge, GaugeFn, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder,
    SharedString, Unit,
};

use crate::common::faults::{soon, until};
use crate::common::{Bench, job};

/// Keeps the last value of each metric, and how often it was given one; and the names of histograms.
#[derive(Clone, Default)]
struct Kept(Arc<Mutex<BTreeMap<String, (u64, f64)>>>, Arc<Mutex<BTreeSet<String>>>);

/// The labels of a metric, with their values.
type Labels = BTreeMap<String, BTreeSet<String>>;

struct One(Kept, String);

impl One {
    fn set(&self, value: f64) {
        let mut kept = self.0.0.lock().unwrap();
        let (times, last) = kept.entry(self.1.clone()).or_default();
        (*times, *last) = (*times + 1, value);
    }
}

impl CounterFn for One {
    fn increment(&self, value: u64) {
        self.set(value as f64);
    }
    fn absolute(&self, value: u64) {
        self.set(value as f64);
    }
}

impl GaugeFn for One {
    fn increment(&self, value: f64) {
        self.set(value);
    }
    fn decrement(&self, value: f64) {
        self.set(value);
    }
    fn set(&self, value: f64) {
        One::set(self, value);
    }
}

impl HistogramFn for One {
    fn record(&self, value: f64) {
        self.set(value);
    }
}

impl Kept {
    fn last(&self, name: &str) -> Option<f64> {
        self.0.lock().unwrap().get(name).map(|(_, last)| *last)
    }

    fn one(&self, key: &Key) -> Arc<One> {
        let labels: Vec<_> = key.labels().map(|l| format!("{}={}", l.key(), l.value())).collect();
        Arc::new(One(self.clone(), format!("{} {}", key.name(), labels.join(" "))))
    }
}

impl Recorder for Kept {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.one(key))
    }
    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.one(key))
    }
    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        self.1.lock().unwrap().insert(key.name().to_owned());
        Histogram::from_arc(self.one(key))
    }
}

impl Kept {
    /// The metrics in Prometheus' form, each with the values of its labels. A histogram has three, of which the buckets have the
    /// label `le`.
    fn in_prometheus(&self) -> BTreeMap<String, Labels> {
        let mut all: BTreeMap<String, Labels> = BTreeMap::new();
        for key in self.0.lock().unwrap().keys() {
            let (name, labels) = key.split_once(' ').unwrap();
            let parts = ["_sum", "_count", "_bucket"].map(|part| format!("{name}{part}"));
            let names =
                if self.1.lock().unwrap().contains(name) { &parts[..] } else { &[name.to_owned()] };
            for name in names {
                let known = all.entry(name.clone()).or_default();
                for (label, value) in labels.split(' ').filter_map(|label| label.split_once('=')) {
                    known.entry(label.to_owned()).or_default().insert(value.to_owned());
                }
                if name.ends_with("_bucket") {
                    known.entry("le".to_owned()).or_default();
                }
            }
        }
        all
    }
}

/// Adds the queue `hooks`, with one running job and a backlog in the group `acme`.
async fn add_limited_queue(client: &awa::Client) {
    client.declare_queue("hooks", 1).await.unwrap();
    let limits = Limits::new().running(4).rate(Rate::per_minute(30)).group_by_arg("tenant");
    client.set_limits("hooks", limits).await.unwrap();
    let job = awa::Job::new("k", &serde_json::json!({ "tenant": "acme" })).queue("hooks");
    client.enqueue_many(vec![job; 151]).await.unwrap();
    while client.counts("hooks").await.unwrap().running == 0 {
        let claim = ClaimLimited::new(QueueName::new("hooks").unwrap(), Window::default(), 1, None);
        client.run(claim.unwrap()).await.unwrap().unwrap();
    }
}

/// Metrics of a worker that ran jobs with each outcome that a handler has, and of its maintenance.
async fn recorded(kept: &Kept) {
    let bench = Bench::new().await;
    add_limited_queue(&bench.client).await;
    let strange = awa::Job::new("strange", &1).queue("q");
    let jobs = (1..=4).map(job).chain([strange]);
    bench.client.enqueue_many(jobs).await.unwrap();
    let fails = |attempt: Attempt, n: i64| async move {
        let once = awa::workflow::StepPolicy::new().attempts(1);
        match n {
            2 => Ok(attempt.try_step("s", once, async || Err::<(), _>("two")).await.map(drop)?),
            4 => Err(Failure::permanent("four")),
            3 => Err(Failure::retry_after("three", Duration::from_secs(3600))),
            _ => Ok(()),
        }
    };
    let worker = Worker::new(bench.client.clone()).queue("q", 2).handler_of("k", fails);
    let worker = worker.start().await.unwrap();
    let mut stats = worker.watch();
    soon("all ends", stats.wait_for(|s| s.completed + s.failed + s.snoozed == 5)).await.unwrap();
    until("a report of the rings", async || {
        kept.0.lock().unwrap().keys().any(|key| key.starts_with("awa_pruned_slots_total"))
    })
    .await;
    assert_eq!(kept.last("awa_workers queue=q"), Some(1.0));
    for (name, value) in [
        ("awa_limited queue=q", None),
        ("awa_limited queue=hooks", Some(1.0)),
        ("awa_limit_running queue=hooks", Some(4.0)),
        ("awa_limit_utilization queue=hooks", Some(0.25)),
        ("awa_limit_rate queue=hooks", Some(0.5)),
        ("awa_group_waiting queue=hooks group=acme", Some(150.0)),
    ] {
        assert_eq!(kept.last(name), value, "{name}");
    }
    assert_eq!(kept.last("awa_ring_slots ring=queue state=open"), Some(1.0));
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

/// Each attempt counts once, by queue, kind and outcome. Kinds without a handler have no label of their own. A worker that no longer
/// does the maintenance reports nothing of what others report.
#[tokio::test]
#[ignore = "slow tier"]
async fn metrics_say_what_workers_do() {
    let kept = Kept::default();
    // The test's runtime has no other thread.
    let _recording = metrics::set_default_local_recorder(&kept);
    recorded(&kept).await;
    until("gauges of 0", async || kept.last("awa_ring_slots ring=queue state=open") == Some(0.0))
        .await;
    assert_eq!(kept.last("awa_jobs queue=q state=failed"), Some(0.0));

    let kept = kept.0.lock().unwrap();
    let times = |name: &str| kept.get(name).map_or(0, |(times, _)| *times);
    for (kind, outcome, expected) in
        [("k", "completed", 2), ("k", "failed", 1), ("k", "retried", 1), ("*", "snoozed", 1)]
    {
        for name in ["awa_attempts_total", "awa_run_seconds"] {
            let name = format!("{name} queue=q kind={kind} outcome={outcome}");
            assert_eq!(times(&name), expected, "{name}: {kept:?}");
        }
    }
    assert_eq!(times("awa_wait_seconds queue=q kind=k"), 4);
}

/// A handler gets the trace of the code that enqueued its job, unless the job has one of its own.
#[tokio::test]
async fn a_job_belongs_to_the_trace_that_enqueued_it() {
    let bench = Bench::new().await;
    let traced = bench.client.clone().with_trace_parents(|| Some("00-1-2-01".to_owned()));
    traced.enqueue(job(1)).await.unwrap();
    traced.enqueue(job(2).trace_parent("00-3-4-00")).await.unwrap();
    traced.clone().with_trace_parents(|| Some("\0".to_owned())).enqueue(job(3)).await.unwrap();
    bench.client.enqueue(job(4)).await.unwrap();
    traced.copy(vec![job(5)]).await.unwrap();
    traced.enqueue(job(6).key("a")).await.unwrap();
    traced.track(job(7)).await.unwrap();
    traced.batch([job(8)]).then(job(9)).await.unwrap();
    let (traces, mut found) = tokio::sync::mpsc::unbounded_channel();
    let worker = Worker::new(traced).queue("q", 1).handler_of("k", move |attempt, n: i64| {
        traces.send((n, attempt.trace_parent())).unwrap();
        async { Ok(()) }
    });
    let worker = worker.start().await.unwrap();
    let mut all = vec![];
    while all.len() < 9 {
        all.push(soon("an attempt", found.recv()).await.unwrap());
    }
    all.sort();
    let of = |text: &str| Some(text.to_owned());
    assert!(
        all.drain(4..).all(|(_, trace)| trace == of("00-1-2-01")),
        "every way to enqueue is traced"
    );
    assert_eq!(all, [(1, of("00-1-2-01")), (2, of("00-3-4-00")), (3, None), (4, None)]);
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

/// A metric in a PromQL expression, and its labels with the values that are looked for.
type Selector<'a> = (&'a str, Vec<(&'a str, &'a str)>);

/// The metrics of a PromQL expression, and the labels that it groups by.
fn parts(expression: &str) -> (Vec<Selector<'_>>, Vec<&str>) {
    fn matcher(text: &str) -> (&str, &str) {
        let (label, value) = text.split_once('"').unwrap();
        (label.trim_end_matches(['=', '~', '!']), value.trim_end_matches('"'))
    }
    fn selector(text: &str) -> Selector<'_> {
        let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
        let (name, rest) = text.split_at(end);
        let matchers = rest.strip_prefix('{').map_or("", |rest| rest.split_once('}').unwrap().0);
        (name, matchers.split(',').filter(|text| !text.is_empty()).map(matcher).collect())
    }
    let selectors = expression.match_indices("awa_").map(|(at, _)| selector(&expression[at..]));
    let groups = expression.split("by (").skip(1).map(|by| by.split_once(')').unwrap().0);
    (selectors.collect(), groups.flat_map(|labels| labels.split(", ")).collect())
}

/// Checks that a query of the dashboard asks for metrics, labels and values that workers report.
fn check_query(query: &str, legend: &str, known: &BTreeMap<String, Labels>) {
    let (selectors, grouped) = parts(query);
    assert!(!selectors.is_empty(), "{query}");
    for (name, matchers) in selectors {
        let labels = known.get(name).unwrap_or_else(|| panic!("{query}: no metric {name}"));
        for (label, wanted) in matchers {
            let values = labels.get(label);
            let values = values.unwrap_or_else(|| panic!("{query}: {name} has no label {label}"));
            let exists = |value: &str| value == "$queue" || values.contains(value);
            assert!(wanted.split('|').all(exists), "{query}: {label} is one of {values:?}");
        }
        assert!(grouped.iter().all(|label| labels.contains_key(*label)), "{query}: {labels:?}");
    }
    let mut named = legend.split("{{").skip(1).map(|label| label.split_once("}}").unwrap().0);
    assert!(named.all(|label| grouped.contains(&label)), "{query}: {legend}");
}

/// The dashboard and the table in the documentation have the metrics that workers report, by the same names.
#[tokio::test]
async fn the_dashboard_shows_metrics_that_exist() {
    let kept = Kept::default();
    let _recording = metrics::set_default_local_recorder(&kept);
    recorded(&kept).await;
    let known = kept.in_prometheus();
    let dashboard = include_str!("../../../../deploy/grafana/awa.json");
    let dashboard: serde_json::Value = serde_json::from_str(dashboard).unwrap();
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().unwrap() {
            let text = |field: &str| target[field].as_str().unwrap();
            // Each gauge of `awa serve` mirrors a gauge of the leader. The command's tests scrape both,
            // on a list of installations, which adds a label.
            let query = text("expr").replace("awa_db_", "awa_").replace("(installation, ", "(");
            check_query(&query, text("legendFormat"), &known);
        }
    }
    let reference = include_str!("../../../../docs/reference/metrics.md");
    let (reference, _) = reference.split_once("## Gauges of the dashboard").unwrap();
    let rows = reference.lines().filter_map(|l| l.strip_prefix("| `awa_"));
    let told: BTreeSet<_> =
        rows.map(|row| format!("awa_{}", row.split_once('`').unwrap().0)).collect();
    let reported = kept.0.lock().unwrap();
    let reported = reported.keys().map(|key| key.split_once(' ').unwrap().0.to_owned());
    assert_eq!(told, reported.collect::<BTreeSet<_>>());
}
