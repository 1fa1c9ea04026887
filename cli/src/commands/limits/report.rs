//! Limits, groups and wait reasons as text and JSON. Group names come from job args, so all text is escaped.

use std::collections::BTreeMap;

use awa::{Client, Fairness, GroupStatus, Instant, Limit, LimitedQueue, Limits, Rate, WaitReason};
use serde_json::{Value, json};

use crate::commands::shown;
use crate::draw::thousands;
use crate::output::instant;
use crate::suggest;

/// Groups that `awa queues` lists for each queue.
const LISTED_GROUPS: i64 = 3;

/// Paused groups that a message names.
const NAMED_GROUPS: usize = 10;

/// The first groups of each queue that has groups.
pub(crate) type Groups = BTreeMap<String, Vec<GroupStatus>>;

pub(crate) async fn read_groups(
    client: &Client,
    queues: &[LimitedQueue],
) -> Result<Groups, awa::Error> {
    let mut groups = Groups::new();
    for LimitedQueue { queue, limits, .. } in queues {
        if limits.as_ref().and_then(Limits::group_arg).is_some() {
            let listed = client.list_groups(queue.as_str(), LISTED_GROUPS).await?;
            groups.insert(queue.as_str().to_owned(), listed);
        }
    }
    Ok(groups)
}

/// A queue's lines in `awa queues`. Adds `limits` and `groups` to its JSON; groups that could not be read are null.
pub(crate) fn of_queue(
    queue: &str,
    limited: &[LimitedQueue],
    groups: Option<&Groups>,
    fields: &mut Value,
) -> Vec<String> {
    let limited = limited.iter().find(|limited| limited.queue.as_str() == queue);
    let limits = limited.and_then(|limited| limited.limits.as_ref());
    let listed = || groups.and_then(|groups| groups.get(queue)).into_iter().flatten();
    fields["limits"] = json!(limits.map(limits_json));
    fields["groups"] = groups.map_or(Value::Null, |_| listed().map(group_json).collect());
    let lines = listed().map(|group| {
        let (waiting, running) = (thousands(group.waiting), thousands(group.running));
        format!(
            "  group {}: {waiting} waiting, {running} running{}",
            quoted(&group.name),
            notes(group)
        )
    });
    limits
        .map(|limits| format!("  limits: {}", limits_text(limits)))
        .into_iter()
        .chain(lines)
        .collect()
}

/// Names a queue's paused groups, if it has any.
pub(crate) async fn paused_groups(
    client: &Client,
    queue: &str,
) -> Result<Option<String>, awa::Error> {
    // Paused groups are listed first.
    let groups = client.list_groups(queue, NAMED_GROUPS as i64 + 1).await?;
    let paused = groups.iter().filter(|group| group.paused_until.is_some());
    let mut names: Vec<_> = paused.map(|group| quoted(&group.name)).collect();
    if let Some(last) = names.get_mut(NAMED_GROUPS) {
        *last = "and more".to_owned();
    }
    let advice = suggest::in_text("Resume each with `awa limit resume QUEUE GROUP`.");
    Ok((!names.is_empty()).then(|| {
        format!("Paused groups of queue {}: {}. {advice}", shown(queue), names.join(", "))
    }))
}

/// Quotes make an empty or blank name visible.
pub(super) fn quoted(group: &str) -> String {
    shown(&format!("{group:?}"))
}

pub(super) fn limits_text(limits: &Limits) -> String {
    shown(&limits.to_string())
}

pub(super) const NESTED_ADVICE: &str =
    "For a nested argument, use --group-by-path or --order-by-path.";

/// Warns about an argument that none of the sampled jobs has.
pub(super) fn missing_arg_text(path: &[String]) -> String {
    let advice = match path {
        [name] if name.contains('.') => NESTED_ADVICE,
        _ => "Check its spelling.",
    };
    let arg = quoted(&path.join("."));
    format!("Warning: none of the queue's newest jobs has the argument {arg}. {advice}")
}

pub(crate) fn rate_json(rate: Rate) -> Value {
    json!({ "count": rate.count(), "period_s": rate.period().as_secs_f64(), "burst": rate.max_burst() })
}

pub(super) fn limit_json(limit: Limit) -> Value {
    json!({ "running": limit.max_running(), "rate": limit.max_rate().map(rate_json) })
}

pub(super) fn limits_json(limits: &Limits) -> Value {
    let mut value = limit_json(limits.queue_limit());
    value["group_by"] = json!(limits.group_path().map(|path| path.join(".")));
    value["each_group"] = limit_json(limits.group_limit());
    value["order_by"] = json!(limits.order_path().map(|path| path.join(".")));
    for (field, path) in [("group_path", limits.group_path()), ("order_path", limits.order_path())]
    {
        if let Some(path) = path.filter(|path| path.len() > 1) {
            value[field] = json!(path);
        }
    }
    if limits.fairness() != Fairness::Turn {
        value["fair_by"] = json!(limits.fairness().as_str());
    }
    if limits.allows_unordered() {
        value["allow_unordered"] = json!(true);
    }
    if limits.halts_on_failure() {
        value["halt_on_failure"] = json!(true);
    }
    value
}

/// When a pause ends, unless there is none or it has no end.
pub(super) fn pause_end(until: Option<Instant>) -> Option<String> {
    until.filter(|until| *until != Instant::LAST).map(instant)
}

pub(super) fn pause_text(until: Instant) -> String {
    format!("paused until {}", pause_end(Some(until)).as_deref().unwrap_or("resumed"))
}

fn own_limit(group: &GroupStatus) -> Option<Limit> {
    Some(group.limit).filter(|limit| *limit != Limit::default())
}

fn notes(group: &GroupStatus) -> String {
    let limit = own_limit(group).map(|limit| format!("override: {limit}"));
    let notes = limit.into_iter().chain(group.paused_until.map(pause_text));
    notes.map(|note| format!("; {note}")).collect()
}

pub(super) fn groups_table(groups: &[GroupStatus]) -> String {
    const COUNTED: &str = "A job counts once a worker has assigned it to its group.";
    if groups.is_empty() {
        return format!("No groups. {COUNTED}");
    }
    let mut text = format!("{:>11} {:>11}  group", "waiting", "running");
    for group in groups {
        let (waiting, running) = (thousands(group.waiting), thousands(group.running));
        text += &format!("\n{waiting:>11} {running:>11}  {}{}", quoted(&group.name), notes(group));
    }
    format!("{text}\n{COUNTED}")
}

/// Lists the pauses and overrides of groups.
pub(super) fn group_settings(groups: &[GroupStatus]) -> String {
    let lines = groups.iter().map(|group| format!("Group {}{}", quoted(&group.name), notes(group)));
    Vec::from_iter(lines).join("\n")
}

pub(super) fn group_json(group: &GroupStatus) -> Value {
    json!({
        "group": group.name,
        "waiting": group.waiting,
        "running": group.running,
        "override": own_limit(group).map(limit_json),
        "paused": group.paused_until.is_some(),
        "paused_until": pause_end(group.paused_until),
    })
}

fn message(reason: &WaitReason) -> String {
    match reason {
        WaitReason::GroupPaused { group, until } => {
            format!("group {group:?} is {}", pause_text(until.unwrap_or(Instant::LAST)))
        }
        _ => reason.to_string(),
    }
}

pub(crate) fn reason_text(reason: &WaitReason) -> String {
    shown(&message(reason))
}

pub(crate) fn reason_json(reason: &WaitReason) -> Value {
    let mut value = match reason {
        WaitReason::Behind { head } => json!({ "reason": "behind", "head": head.0 }),
        WaitReason::GroupPaused { group, until } => {
            json!({ "reason": "group_paused", "group": group, "until": until.map(instant) })
        }
        WaitReason::KeyHalted { halt } => {
            json!({ "reason": "key_halted", "failed_job": halt.failed_job().map(|job| job.0) })
        }
        WaitReason::GroupFull { group, .. } => json!({ "reason": "group_full", "group": group }),
        WaitReason::GroupRate { group, .. } => json!({ "reason": "group_rate", "group": group }),
        WaitReason::QueueFull { .. } => json!({ "reason": "queue_full" }),
        WaitReason::QueueRate { .. } => json!({ "reason": "queue_rate" }),
        WaitReason::Turn => json!({ "reason": "turn" }),
        _ => json!({ "reason": "other" }),
    };
    value["message"] = json!(message(reason));
    value
}
