//! Workers and `awa serve` serve every metric and label that the shipped dashboard and alert rules use.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use awa::tokio_postgres;
use awa_devpg::proxy::{Connections, Direction, Flow, Proxy};
use serde_json::Value;

use crate::common::{Bench, signal, unique_name, until};
use crate::handshake::PRELUDE;

const GRAFANA: &str = include_str!("../../../deploy/grafana/awa.json");
const REFERENCE: &str = include_str!("../../../docs/reference/metrics.md");
const ALERTS: &str = include_str!("../../../deploy/prometheus/alerts.yaml");

/// The values of each label of each metric.
type Served = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

/// Nothing is served before the process listens.
fn exposition(address: &str) -> String {
    let mut answer = String::new();
    let Ok(mut stream) = TcpStream::connect(address) else { return answer };
    write!(stream, "GET /metrics HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n")
        .unwrap();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn scrape(address: &str) -> Served {
    parse(&exposition(address))
}

fn parse(exposition: &str) -> Served {
    let mut served = Served::new();
    for line in exposition.lines().filter(|line| line.starts_with("awa_")) {
        let (name, rest) = line.split_at(line.find(['{', ' ']).unwrap());
        let labels = served.entry(name.to_owned()).or_default();
        for (label, value) in matchers(rest) {
            labels.entry(label.to_owned()).or_default().insert(value.to_owned());
        }
    }
    served
}

/// The metrics of a Rust worker whose steps fail. `awa work` has no steps.
#[tokio::main(flavor = "current_thread")]
async fn of_failed_tries(bench: &Bench) -> Served {
    let metrics = metrics_exporter_prometheus::PrometheusBuilder::new().install_recorder().unwrap();
    let client = awa::Client::connect(&*bench.url, &bench.schema).await.unwrap();
    let all = awa::Installations::new().with_client("eu", client).unwrap();
    crate::doctor::fail_tries(&all.client("eu").await.unwrap(), "orders").await;
    let text = metrics.render();
    let counts = |name: &str, outcome: &str| {
        let labels = format!("queue=\"orders\",kind=\"*\",outcome=\"{outcome}\"");
        let mut lines = text.lines().filter(|line| line.starts_with(name));
        lines.find(|line| line.contains(&labels)).and_then(|line| line.rsplit(' ').next())
    };
    assert_eq!(counts("awa_failed_tries_total", "failed"), Some("10"), "{text}");
    assert_eq!(counts("awa_attempts_total", "completed"), Some("10"));
    assert_eq!(counts("awa_attempts_total", "failed"), None);
    parse(&text).into_iter().filter(|(name, _)| name == "awa_failed_tries_total").collect()
}

/// The labels and values in the braces with which `text` begins.
fn matchers(text: &str) -> Vec<(&str, &str)> {
    let inside = text.strip_prefix('{').map_or("", |rest| rest.split_once('}').unwrap().0);
    let pairs = inside.split(',').filter_map(|pair| pair.split_once('"'));
    pairs
        .map(|(label, value)| {
            (label.trim_end_matches(['=', '~', '!']), value.trim_end_matches('"'))
        })
        .collect()
}

fn is_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// What a query uses and nobody serves. `template` may name labels of its result.
fn missing(served: &Served, query: &str, template: &str) -> Vec<String> {
    let between = |text: &str, open: &str, close: &str| -> Vec<String> {
        let lists = text.split(open).skip(1).map(|rest| rest.split(close).next().unwrap());
        lists.flat_map(|list| list.split(',')).map(|label| label.trim().to_owned()).collect()
    };
    let mut missing = Vec::new();
    let mut shown = between(template, "$labels.", " ");
    shown.extend(between(template, "{{", "}}").into_iter().filter(|it| it.chars().all(is_name)));
    for (at, _) in query.match_indices("awa_") {
        let name = query[at..].split(|c| !is_name(c)).next().unwrap();
        let Some(labels) = served.get(name) else {
            missing.push(name.to_owned());
            continue;
        };
        // The labels of the nearest aggregation before it.
        let aggregation = query[..at].rsplit(['/', '\n']).next().unwrap();
        let by = aggregation.rfind(" by (").map(|at| between(&aggregation[at..], " by (", ")"));
        for label in by.iter().flatten().chain(&shown).filter(|label| !labels.contains_key(*label))
        {
            missing.push(format!("{name}{{{label}}}"));
        }
        for (label, values) in matchers(&query[at + name.len()..]) {
            let has = |value| {
                labels.get(label).is_some_and(|all| value == "$queue" || all.contains(value))
            };
            missing.extend(
                values
                    .split('|')
                    .filter(|value| !has(*value))
                    .map(|value| format!("{name}{{{label}={value}}}")),
            );
        }
    }
    missing
}

/// Each query, with the text that names the labels of its result.
fn queries() -> Vec<(String, String)> {
    let grafana: Value = serde_json::from_str(GRAFANA).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let panels = grafana["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let mut all: Vec<_> =
        targets.map(|it| (text(&it["expr"]), text(&it["legendFormat"]))).collect();
    assert_eq!(all.len(), GRAFANA.matches("\"expr\"").count());
    let variables = grafana["templating"]["list"].as_array().unwrap().iter();
    all.extend(variables.filter_map(|it| {
        Some((it["query"]["query"].as_str()?.to_owned(), "{{queue}}".to_owned()))
    }));
    for rule in ALERTS.split("expr:").skip(1) {
        let (query, rest) = rule.split_once("for:").unwrap();
        all.push((query.to_owned(), rest.to_owned()));
    }
    all
}

#[test]
#[ignore = "large"]
fn the_dashboard_and_the_alerts_use_only_served_metrics() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"ok\"}\n{\"kind\":\"no\"}\n{\"kind\":\"no\",\"max_attempts\":1}");
    // An urgent finding.
    bench.run(&["declare-queue", "failing"]).done();
    let failing = "{\"kind\":\"k\"}\n".repeat(50);
    bench.feed(&["enqueue", "--queue", "failing"], &failing).done();
    bench.run(&["work", "failing", "--exec", "exit 198", "--drain"]).done();
    // A limited queue with a large group.
    bench.run(&["declare-queue", "held"]).done();
    bench.run(&["limit", "set", "held", "--running", "1", "--group-by", "tenant"]).done();
    let held = "{\"kind\":\"slow\",\"args\":{\"tenant\":\"a\"}}\n".repeat(150);
    bench.feed(&["enqueue", "--queue", "held"], &held).done();
    bench.run(&["limit", "pause", "held", "a", "--for", "1h"]).done();
    let mut parking = bench.start(&["work", "held", "--exec", "true"]);
    until("parked jobs", || bench.run(&["limit", "groups", "held"]).done().out.contains("150"));
    signal(&parking, "TERM");
    parking.wait().unwrap();

    let health = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let list = Path::new(env!("CARGO_TARGET_TMPDIR")).join(unique_name());
    std::fs::write(&list, format!("eu = {}", bench.url)).unwrap();
    let start =
        |args: &[&str]| bench.command(args).env("AWA_INSTALLATIONS", &list).spawn().unwrap();
    let work = ["work", "q", "--exec", "test $AWA_KIND = ok", "--health", &health];
    let mut worker = start(&work);
    let mut serving = start(&["serve", "--listen", "127.0.0.1:0", "--json"]);
    let mut line = String::new();
    BufReader::new(serving.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let told: Value = serde_json::from_str(&line).unwrap();
    let dashboard =
        told["url"].as_str().unwrap().trim_start_matches("http://").trim_end_matches('/');

    let (mut of_worker, of_dashboard) = (Served::new(), scrape(dashboard));
    until("the leader's gauges and three outcomes", || {
        of_worker = scrape(&health);
        let outcomes =
            of_worker.get("awa_attempts_total").map_or(0, |labels| labels["outcome"].len());
        outcomes == 3 && of_worker.contains_key("awa_pruned_slots_total")
    });
    for process in [&mut worker, &mut serving] {
        signal(process, "TERM");
        process.wait().unwrap();
    }
    std::fs::remove_file(list).unwrap();
    for (name, labels) in of_worker.iter().chain(&of_dashboard) {
        assert_eq!(labels.get("installation"), Some(&["eu".to_owned()].into()), "{name}");
    }
    let documented = REFERENCE.split('`').filter(|name| name.starts_with("awa_db_"));
    assert_eq!(
        documented.collect::<BTreeSet<_>>(),
        of_dashboard.keys().map(String::as_str).collect()
    );
    // A sum over all processes counts nothing twice.
    assert!(of_dashboard.keys().all(|name| !of_worker.contains_key(name)));
    let served: Served =
        of_worker.into_iter().chain(of_dashboard).chain(of_failed_tries(&bench)).collect();
    for (query, template) in queries() {
        assert_eq!(missing(&served, &query, &template), [""; 0], "{query}");
    }
    let wrong = missing(&served, "sum by (a) (awa_jobs{state=\"b\"}) + awa_c", "{{d}}");
    assert_eq!(wrong, ["awa_jobs{a}", "awa_jobs{d}", "awa_jobs{state=b}", "awa_c"]);
}

#[test]
#[ignore = "slow tier"]
fn a_worker_reports_the_installations_that_it_cannot_reach() {
    let bench = Bench::new();
    let proxy = Proxy::to(awa_devpg::Server::exclusive().unwrap()).unwrap();
    let config: tokio_postgres::Config = bench.url.parse().unwrap();
    let eu = format!("{} dbname={}", proxy.url(), config.get_dbname().unwrap());
    let list = Path::new(env!("CARGO_TARGET_TMPDIR")).join(unique_name());
    std::fs::write(&list, format!("eu = {eu}\nus = host=/nonexistent dbname=shop")).unwrap();
    let health = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let mut work = bench.command(&["work", "q", "--exec", "true", "--health", &health]);
    let mut worker = work.env("AWA_INSTALLATIONS", &list).spawn().unwrap();
    let reports = |name: &str, value: u8| {
        let line = format!("awa_connected{{installation=\"{name}\"}} {value}\n");
        until(&line, || exposition(&health).contains(&line));
    };
    reports("us", 0);
    reports("eu", 1);
    proxy.set(Connections::All, Direction::ToServer, Flow::Cut);
    reports("eu", 0);
    proxy.set(Connections::All, Direction::ToServer, Flow::Pass);
    reports("eu", 1);
    signal(&worker, "TERM");
    worker.wait().unwrap();
    std::fs::remove_file(list).unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_process_per_task_counts_each_attempt_once() {
    let bench = Bench::new();
    let jobs = [0, 1, 0, 0].map(|args| format!(r#"{{"kind":"k","args":{args},"max_attempts":1}}"#));
    bench.enqueue(&jobs.join("\n"));
    let script = r#"send '{"ready":true}'
        while next; do [ $args = 0 ] || exit 3; respond '"exit":0'; done"#;
    let exec = format!("--exec={PRELUDE}{script}");
    let health = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let work = ["work", "q", "--reuse", "--handshake", "--process-per-task", &exec];
    let mut worker = bench.start(&[&work[..], &["--health", &health]].concat());
    until("all outcomes", || bench.count("completed") + bench.count("failed") == 4);
    let text = exposition(&health);
    signal(&worker, "TERM");
    worker.wait().unwrap();
    let attempts = |label: &str| -> u64 {
        let lines = text.lines().filter(|line| line.starts_with("awa_attempts_total"));
        let counts = lines.filter(|line| line.contains(label)).filter_map(|it| it.rsplit_once(' '));
        counts.map(|(_, count)| count.parse::<u64>().unwrap()).sum()
    };
    let labels = [r#"outcome="completed""#, r#"outcome="failed""#, r#"queue="q""#];
    assert_eq!(labels.map(attempts), [3, 1, 4], "{text}");
}
