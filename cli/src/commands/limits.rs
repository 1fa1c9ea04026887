//! `awa limit`: shows and changes the limits of queues and groups.

mod keys;
mod merge;
pub(super) mod report;
mod update;

use std::process::ExitCode;
use std::time::Duration;

use awa::{Client, JobState, Limit, Limits, QueueName, Selection, UserError};
use awa_core::ask::ReadGroups;
use serde_json::{Map, Value, json};

use super::pause::{still_paused, still_waiting};
use super::{Done, Invocation, shown};
use crate::options::limits::{Action, Group, Override, Set};
use crate::output::{Failed, NOT_ALLOWED};
use crate::suggest;
use report::{group_json, groups_table, limit_json, limits_json, limits_text, quoted};

/// Groups that `awa limit show QUEUE` lists.
const SHOWN_GROUPS: i64 = 10;

pub(super) async fn run(invocation: &Invocation, action: Action) -> Done {
    let client = &invocation.client().await?;
    let (text, value, is_done) = match action {
        Action::Show { queue: None } => show_all(client).await?,
        Action::Show { queue: Some(queue) } => show(client, &queue).await?,
        Action::Set(options) => set(client, &options).await?,
        Action::Remove { queue, yes } => remove(client, &queue, yes).await?,
        Action::Groups { queue, limit } => {
            let groups = client.list_groups(&queue, limit).await?;
            let limits = limits_of(client, &queue).await?;
            let text = if groups.is_empty() && limits.as_ref().and_then(Limits::group_arg).is_none()
            {
                let advice = suggest::in_text("Use `awa limit set` with --group-by.");
                format!("Queue {} is not grouped by an argument. {advice}", shown(&queue))
            } else {
                groups_table(&groups)
            };
            (text, groups.iter().map(group_json).collect(), true)
        }
        Action::Override(options) => set_override(client, &options).await?,
        Action::Reset(of) => {
            let reset =
                client.remove_group_limit(&of.queue, &of.group).await.map_err(with_advice)?;
            let text = if reset { "override removed" } else { "no override" };
            about(&of, text, json!({ "reset": reset }), reset)
        }
        Action::Pause { target, duration } => match &target.key {
            Some(key) => keys::pause(client, &target, key).await?,
            None => pause(client, &target.into_group(), duration).await?,
        },
        Action::Resume(target) => match &target.key {
            Some(key) => keys::resume(client, &target, key).await?,
            None => resume(client, &target.into_group()).await?,
        },
        Action::Halted { queue, limit } => keys::list(client, &queue, limit).await?,
    };
    client.flush_notifications().await;
    invocation.say(&text, &value)?;
    Ok(ExitCode::from(if is_done { 0 } else { NOT_ALLOWED }))
}

/// The output as text and as JSON, and whether the command had anything to do.
type Output = (String, Value, bool);

fn about(Group { queue, group }: &Group, text: &str, mut value: Value, is_done: bool) -> Output {
    (value["queue"], value["group"]) = (json!(queue), json!(group));
    (format!("Group {} of queue {}: {text}.", quoted(group), shown(queue)), value, is_done)
}

/// Names the command that resolves an error.
fn with_advice(error: awa::Error) -> Failed {
    match error.as_user_error() {
        Some(UserError::NotGrouped { .. }) => {
            Failed::from(error).with("Use `awa limit set` with --group-by")
        }
        Some(UserError::NotOrdered { .. }) => {
            Failed::from(error).with("Use `awa limit set` with --order-by")
        }
        Some(UserError::HasHaltedKeys { .. }) => {
            Failed::from(error).with("`awa limit halted` lists them").with_code(NOT_ALLOWED)
        }
        Some(UserError::HasOrderedJobs { .. }) => {
            Failed::from(error).with("`awa limit remove` does that").with_code(NOT_ALLOWED)
        }
        Some(UserError::HasPausedGroups { .. }) => Failed::from(error)
            .with("One was paused just now, so you can also repeat the command")
            .with_code(NOT_ALLOWED),
        Some(_) | None => error.into(),
    }
}

pub(super) async fn limits_of(client: &Client, queue: &str) -> Result<Option<Limits>, Failed> {
    let mut all = client.limited_queues().await?.into_iter();
    Ok(all.find(|limited| limited.queue.as_str() == queue).and_then(|limited| limited.limits))
}

fn queue_line(queue: &str, limits: Option<&Limits>) -> String {
    match limits {
        Some(limits) => format!("Limits of queue {}: {}", shown(queue), limits_text(limits)),
        None => format!("Queue {} has no limits.", shown(queue)),
    }
}

async fn show_all(client: &Client) -> Result<Output, Failed> {
    let (mut lines, mut all) = (Vec::new(), Map::new());
    for limited in client.limited_queues().await? {
        if let Some(limits) = &limited.limits {
            lines.push(queue_line(limited.queue.as_str(), Some(limits)));
            all.insert(limited.queue.as_str().to_owned(), limits_json(limits));
        }
    }
    let text = if lines.is_empty() { "No queue has limits.".to_owned() } else { lines.join("\n") };
    Ok((text, Value::Object(all), true))
}

async fn show(client: &Client, queue: &str) -> Result<Output, Failed> {
    let limits = limits_of(client, queue).await?;
    let mut text = queue_line(queue, limits.as_ref());
    // This also rejects an unknown queue.
    let mut groups = client.list_groups(queue, SHOWN_GROUPS).await?;
    if limits.as_ref().and_then(Limits::group_arg).is_some() {
        text += &format!("\n{}", groups_table(&groups));
    } else {
        groups.clear();
    }
    let groups: Vec<_> = groups.iter().map(group_json).collect();
    let limits = limits.as_ref().map(limits_json);
    let value = json!({ "queue": queue, "limits": limits, "groups": groups });
    Ok(with_missing_args(client.missing_limit_args(queue).await?, text, value))
}

fn with_missing_args(paths: Vec<Vec<String>>, mut text: String, mut value: Value) -> Output {
    for path in &paths {
        text += &format!("\n{}", report::missing_arg_text(path));
    }
    if !paths.is_empty() {
        value["missing_args"] = json!(paths);
    }
    (text, value, true)
}

async fn set(client: &Client, options: &Set) -> Result<Output, Failed> {
    let queue = &options.queue;
    let (previous, limits) = update::repeated(|| update::set(client, options)).await?;
    let mut text = queue_line(queue, Some(&limits));
    if let Some(previous) = previous.as_ref().filter(|previous| **previous != limits) {
        text += &format!("\nPreviously: {}", limits_text(previous));
    }
    let (limits, previous) = (limits_json(&limits), previous.as_ref().map(limits_json));
    let value = json!({ "queue": queue, "limits": limits, "previous": previous });
    // The limits are stored, so the command has succeeded even if this fails.
    let missing = client.missing_limit_args(queue).await.unwrap_or_else(|error| {
        text +=
            &format!("\nThe jobs' arguments could not be checked: {}", shown(&error.to_string()));
        Vec::new()
    });
    for name in [&options.group_by, &options.order_by].into_iter().flatten() {
        if name.contains('.') && !missing.contains(&vec![name.clone()]) {
            text += &format!(
                "\nNote: {} names one top-level argument. {}",
                quoted(name),
                report::NESTED_ADVICE
            );
        }
    }
    Ok(with_missing_args(missing, text, value))
}

async fn remove(client: &Client, queue: &str, is_confirmed: bool) -> Result<Output, Failed> {
    let removed = update::repeated(|| update::remove(client, queue, is_confirmed)).await?;
    let verb = if removed { "no longer has" } else { "has no" };
    let text = format!("Queue {} {verb} limits.", shown(queue));
    Ok((text, json!({ "queue": queue, "removed": removed }), removed))
}

/// Says so if a group has no unfinished job. Its name may be mistyped, or that of an ordering key.
async fn noting_no_jobs(
    client: &Client,
    of: &Group,
    (mut text, mut value, is_done): Output,
) -> Result<Output, Failed> {
    let unfinished = JobState::ALL.into_iter().filter(|state| !state.is_terminal());
    let jobs =
        unfinished.fold(Selection::all().queue(&of.queue).group(&of.group), Selection::state);
    if client.jobs(jobs).list(1).await?.is_empty() {
        let limits = limits_of(client, &of.queue).await?.unwrap_or_default();
        let argument = quoted(&limits.group_path().unwrap_or_default().join("."));
        text += &format!(
            "\nNo job is in this group at the moment. The queue is grouped by the argument {argument}."
        );
        value["is_empty"] = true.into();
    }
    Ok((text, value, is_done))
}

/// A group's override and the end of its pause. Unlike a list of groups, this counts no jobs.
async fn read_group(client: &Client, of: &Group) -> Result<(Limit, Option<awa::Instant>), Failed> {
    let (queue, names) = (QueueName::existing(&of.queue)?, vec![of.group.clone()]);
    let read = client.run(ReadGroups::named(queue, names)).await?;
    let (_, groups) = read.map_err(|refusal| Failed::other("read the group", refusal))?;
    Ok(groups.first().map(|group| (group.limit, group.paused_until)).unwrap_or_default())
}

async fn set_override(client: &Client, options: &Override) -> Result<Output, Failed> {
    let of = &options.group;
    let (limit, effective) = update::repeated(|| update::set_override(client, options)).await?;
    let value = json!({ "override": limit_json(limit), "effective": limit_json(effective) });
    noting_no_jobs(client, of, about(of, &effective.to_string(), value, true)).await
}

async fn pause(client: &Client, of: &Group, duration: Option<Duration>) -> Result<Output, Failed> {
    client.pause_group(&of.queue, &of.group, duration).await.map_err(with_advice)?;
    let (_, until) = read_group(client, of).await?;
    let text = until.map_or("the pause has already ended".to_owned(), report::pause_text);
    let value = json!({ "paused": until.is_some(), "paused_until": report::pause_end(until) });
    noting_no_jobs(client, of, about(of, &text, value, true)).await
}

/// Also names the pauses that the user may have meant, or that still hold the group's jobs.
async fn resume(client: &Client, of: &Group) -> Result<Output, Failed> {
    let resumed = client.resume_group(&of.queue, &of.group).await.map_err(|error| {
        let is_ungrouped = matches!(error.as_user_error(), Some(UserError::NotGrouped { .. }));
        let failed = Failed::from(error);
        if is_ungrouped {
            failed.with("To resume the whole queue, use `awa resume`")
        } else {
            failed
        }
    })?;
    let verb = if resumed { "resumed" } else { "not paused" };
    let (text, value, _) = about(of, verb, json!({ "resumed": resumed }), resumed);
    let others = async {
        let groups = if resumed { None } else { report::paused_groups(client, &of.queue).await? };
        let pauses = still_paused(&client.pauses().await?, Some(&of.queue));
        Ok::<_, awa::Error>(pauses.into_iter().chain(groups).collect())
    };
    // The group is resumed already, which the command must report even if this fails.
    let others = others.await.unwrap_or_else(|error| {
        eprintln!("awa: {}", Failed::other("could not check for other pauses", error));
        Vec::new()
    });
    let waiting = still_waiting(client, Selection::all().queue(&of.queue).group(&of.group)).await;
    Ok(([vec![text], others, waiting].concat().join("\n"), value, resumed))
}
