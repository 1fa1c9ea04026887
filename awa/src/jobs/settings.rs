//! Finds the settings that still name the subject of an erasure. They are not jobs, so an erasure reports them and leaves them.

use awa_driver::Error;
use awa_driver::core::action::IdSet;
use awa_driver::core::ask::ReadGroups;
use awa_driver::core::flow::{HALTS_LISTED_MAX, Limit, Limits};
use awa_driver::core::{ArgMatch, QueueName, SoughtValue};
use serde_json::Value;

use super::Selection;
use crate::client::Client;

/// A sentence for each such setting.
pub(super) async fn left_by(
    client: &Client,
    selection: &Selection,
    erased: &IdSet,
) -> Result<Vec<String>, Error> {
    let subject = subject_of(selection);
    let mut left = Vec::new();
    for limited in client.limited_queues().await? {
        let Some(limits) = &limited.limits else { continue };
        left.extend(of_queue(client, &limited.queue, limits, subject, erased).await?);
    }
    let Some(subject) = subject else { return Ok(left) };
    for schedule in client.schedules().await? {
        // Args that serde_json cannot represent are reported too.
        let args = serde_json::from_str(&schedule.job.args);
        if args.map_or(true, |args| has_value(&args, subject.path(), subject.value())) {
            left.push(format!("Schedule {:?} still enqueues such jobs: remove it.", schedule.name));
        }
    }
    Ok(left)
}

/// The argument, if that is the only condition. A narrower selection doesn't ask to forget its subject.
fn subject_of(selection: &Selection) -> Option<&ArgMatch> {
    let arg = selection.content.exact_args.first()?;
    (selection.terms().len() == 1).then_some(arg)
}

async fn of_queue(
    client: &Client,
    queue: &QueueName,
    limits: &Limits,
    subject: Option<&ArgMatch>,
    erased: &IdSet,
) -> Result<Vec<String>, Error> {
    let name_under = |path: Option<Vec<&str>>| {
        let arg = subject.filter(|arg| path.is_some_and(|path| path == arg.path()))?;
        Some(arg.value().text())
    };
    let group = name_under(limits.group_path());
    let key = name_under(limits.order_path());
    let mut left = Vec::new();
    if let Some(group) = group {
        let read = ReadGroups::named(queue.clone(), vec![group.to_owned()]);
        let (_, groups) = client.run_settled(read).await?;
        let mut own = groups.iter().filter(|read| read.group.name == group);
        if own.any(|read| read.limit != Limit::default() || read.paused_until.is_some()) {
            let queue = queue.as_str();
            left.push(format!(
                "Group {group:?} of queue {queue:?} still has an override or a pause: reset or resume it."
            ));
        }
    }
    if limits.order_arg().is_none() {
        return Ok(left);
    }
    for halted in client.halted_keys(queue.as_str(), HALTS_LISTED_MAX).await? {
        if halted.halt.failed_job().is_some_and(|job| erased.contains(job))
            || key == Some(&halted.key)
            || group.is_some() && group == halted.group.as_deref()
        {
            let (key, queue) = (&halted.key, queue.as_str());
            let of_group =
                halted.group.map(|group| format!(" in group {group:?}")).unwrap_or_default();
            left.push(format!(
                "Ordering key {key:?}{of_group} of queue {queue:?} is still halted: resume it."
            ));
        }
    }
    Ok(left)
}

/// As in a selection, an array adds nothing to the path.
fn has_value(json: &Value, path: &[String], sought: &SoughtValue) -> bool {
    match (json, path) {
        (Value::Array(items), _) => items.iter().any(|item| has_value(item, path, sought)),
        (Value::Object(members), [name, rest @ ..]) => {
            members.get(name).is_some_and(|inner| has_value(inner, rest, sought))
        }
        (Value::String(text), []) => text == sought.text(),
        (scalar, []) => sought.literal() == Some(&scalar.to_string()),
        (_, [_, ..]) => false,
    }
}
