//! Pauses, resumes and lists ordering keys. Their names come from job args, so all text is escaped.

use awa::{Client, HaltedKey};
use serde_json::{Value, json};

use super::report::quoted;
use super::{Output, with_advice};
use crate::commands::shown;
use crate::options::limits::Target;
use crate::output::{Failed, instant};
use crate::wording::counted;

fn name(group: Option<&str>, key: &str) -> String {
    let group = group.map(|group| format!(" in group {}", quoted(group))).unwrap_or_default();
    format!("Ordering key {}{group}", quoted(key))
}

fn about(of: &Target, key: &str, text: &str, mut value: Value, is_done: bool) -> Output {
    value["queue"] = json!(of.queue);
    value["group"] = json!(of.group);
    value["key"] = json!(key);
    (
        format!("{} of queue {}: {text}.", name(of.group.as_deref(), key), shown(&of.queue)),
        value,
        is_done,
    )
}

pub(super) async fn pause(client: &Client, of: &Target, key: &str) -> Result<Output, Failed> {
    client.pause_key(&of.queue, of.group.as_deref(), key).await.map_err(with_advice)?;
    Ok(about(of, key, "paused until resumed", json!({ "paused": true }), true))
}

pub(super) async fn resume(client: &Client, of: &Target, key: &str) -> Result<Output, Failed> {
    let resumed =
        client.resume_key(&of.queue, of.group.as_deref(), key).await.map_err(with_advice)?;
    let text = if resumed { "resumed" } else { "neither paused nor halted" };
    Ok(about(of, key, text, json!({ "resumed": resumed }), resumed))
}

pub(super) async fn list(client: &Client, queue: &str, limit: i64) -> Result<Output, Failed> {
    let keys = client.halted_keys(queue, limit).await?;
    let mut lines = Vec::from_iter(keys.iter().map(line));
    if keys.is_empty() {
        lines.push(format!("Queue {} has no halted ordering keys.", shown(queue)));
    } else if keys.len() as i64 == limit {
        lines.push("There may be more. Raise --limit to list them.".to_owned());
    }
    Ok((lines.join("\n"), keys.iter().map(as_json).collect(), true))
}

fn line(HaltedKey { group, key, halt, since, waiting, .. }: &HaltedKey) -> String {
    let name = name(group.as_deref(), key);
    let waiting = counted(*waiting, "job");
    format!("{}  {name} is {halt}. It holds back {waiting}.", instant(*since))
}

fn as_json(HaltedKey { group, key, halt, since, waiting, .. }: &HaltedKey) -> Value {
    let failed_job = halt.failed_job().map(|job| job.0);
    json!({ "group": group, "key": key, "failed_job": failed_job, "since": instant(*since), "waiting": waiting })
}
