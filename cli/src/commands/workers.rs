//! `awa workers`: lists worker processes.

use std::process::ExitCode;

use awa::WorkerStatus;
use serde_json::{Value, json};

use super::queues::brief;
use super::{Done, Invocation, shown};

const HEADINGS: [&str; 8] =
    ["host", "process", "state", "heartbeat", "version", "schema", "queues", "kinds"];

pub(super) async fn list(invocation: &Invocation) -> Done {
    let workers = invocation.client().await?.workers().await?;
    let text = if workers.is_empty() { "No workers are running.".into() } else { table(&workers) };
    invocation.say(&text, &workers.iter().map(fields).collect::<Value>())?;
    Ok(ExitCode::SUCCESS)
}

const fn state(worker: &WorkerStatus) -> &'static str {
    if worker.is_silent { "unresponsive" } else { "active" }
}

fn table(workers: &[WorkerStatus]) -> String {
    let list = |names: &[String]| Vec::from_iter(names.iter().map(|name| shown(name))).join(",");
    let cells = |worker: &WorkerStatus| {
        [
            shown(&worker.host),
            worker.process.to_string(),
            state(worker).to_owned(),
            format!("{} ago", brief(worker.silent_for)),
            shown(&worker.version),
            format!("v{:03}", worker.schema_version),
            list(&worker.queues),
            list(&worker.kinds),
        ]
    };
    crate::draw::table::render(HEADINGS, &Vec::from_iter(workers.iter().map(cells)))
}

fn fields(worker: &WorkerStatus) -> Value {
    json!({
        // As text, because many JSON readers would round a random 64-bit number.
        "worker": worker.worker.0.to_string(),
        "host": worker.host,
        "process": worker.process,
        "state": state(worker),
        "heartbeat_age_s": worker.silent_for.as_secs_f64(),
        "version": worker.version,
        "schema_version": worker.schema_version,
        "queues": worker.queues,
        "kinds": worker.kinds,
    })
}
