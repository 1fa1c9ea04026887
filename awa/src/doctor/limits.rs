//! Jobs that limits hold back. Group names come from job args, so a finding has them only as a quote, which can be hidden.

use awa_driver::Error;
use awa_driver::core::Instant;
use awa_driver::core::ask::ReadDeclaredLimits;
use awa_driver::core::flow::{LimitedQueue, Limits};
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::looks::in_time;
use super::scene::Scene;
use super::words::{self, Command, counted};
use crate::client::Client;

/// The limit that holds back a queue's oldest job.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Throttle {
    Behind,
    KeyHalted,
    GroupPaused,
    GroupFull,
    QueueFull,
    GroupRate,
    QueueRate,
}

impl Throttle {
    pub(super) const fn cause(self) -> &'static str {
        match self {
            Self::Behind => "an earlier job with its ordering key has not finished",
            Self::KeyHalted => "its ordering key is halted",
            Self::GroupPaused => "its group is paused",
            Self::GroupFull => "its group is at its concurrency limit",
            Self::QueueFull => "the queue is at its concurrency limit",
            Self::GroupRate => "its group is at its rate limit",
            Self::QueueRate => "the queue is at its rate limit",
        }
    }
}

/// A paused group, and a job that it holds back.
#[derive(Debug, Deserialize)]
pub(super) struct Paused {
    queue: String,
    group_name: String,
    job: i64,
    due_us: i64,
    until_us: Option<i64>,
}

/// Reports the paused groups with overdue jobs. Handlers can pause thousands, so each queue gets one finding. It names the group
/// that is most likely to be forgotten: a pause without an end comes first, and then the longest wait.
pub(super) fn paused(scene: &Scene<'_>, mut groups: Vec<Paused>) -> Vec<Finding> {
    groups.retain(|group| scene.age(group.due_us) >= scene.options.waiting);
    let found = groups.chunk_by(|a, b| a.queue == b.queue).filter_map(|all| {
        let first = all.iter().min_by_key(|it| (it.until_us.is_some(), it.due_us, it.job))?;
        Some(paused_group(scene, first, all.len() as i64 - 1))
    });
    found.collect()
}

fn paused_group(scene: &Scene<'_>, group: &Paused, others: i64) -> Finding {
    let Paused { queue, group_name, job, due_us, until_us } = group;
    let end = match until_us.map(Instant::from_unix_us) {
        Some(until) => format!("ends at {}, or with", words::time(until)),
        None => "lasts until you run".to_owned(),
    };
    let mut rest = format!(
        "of queue {queue:?} is paused, and its job {job} has been waiting {}. The pause {end} `awa limit resume`.",
        scene.since(*due_us)
    );
    if others > 0 {
        rest += &format!(" Jobs are also overdue in {}.", counted(others, "other paused group"));
    }
    // A pause is deliberate, so this must not change the doctor's exit code.
    Finding::new(Problem::GroupPaused, Severity::Note, queue, format!("A group {rest}"))
        .quoting("*", format!("Group {group_name:?} {rest}"))
        .begun(*due_us)
        .mended_by(Command::new(scene.schema, "limit groups").name(queue))
}

/// A queue's first halted key.
#[derive(Debug, Deserialize)]
pub(super) struct Halted {
    queue: String,
    group_name: Option<String>,
    order_name: String,
    /// The head that has failed.
    job: Option<i64>,
    is_job_gone: bool,
    since_us: i64,
    others: i64,
}

pub(super) fn halted(scene: &Scene<'_>, keys: Vec<Halted>) -> Vec<Finding> {
    keys.iter().map(|key| halted_key(scene, key)).collect()
}

fn halted_key(scene: &Scene<'_>, key: &Halted) -> Finding {
    let Halted { queue, group_name, order_name, job, is_job_gone, since_us, others } = key;
    // A pause is deliberate, so it must not change the doctor's exit code.
    let (severity, state) = match job {
        Some(job) if *is_job_gone => (
            Severity::Warning,
            format!(
                "is halted, because job {job} has failed. That job is no longer stored, so the later jobs wait until you run"
            ),
        ),
        Some(job) => (
            Severity::Warning,
            format!(
                "is halted, because job {job} has failed. Its later jobs wait until you retry that job, or skip it with"
            ),
        ),
        None => (Severity::Note, "is paused. Its jobs wait until you run".to_owned()),
    };
    let mut rest = format!("of queue {queue:?} {state} `awa limit resume --key`.");
    if *others > 0 {
        rest += &format!(" The queue has {}.", counted(*others, "other halted or paused key"));
    }
    let group = group_name.as_ref().map(|name| format!(" in group {name:?}")).unwrap_or_default();
    Finding::new(Problem::KeyHalted, severity, queue, format!("An ordering key {rest}"))
        .quoting("*", format!("Ordering key {order_name:?}{group} {rest}"))
        .begun(*since_us)
        .mended_by(Command::new(scene.schema, "limit halted").name(queue))
}

/// The head of an ordering key, and the successor that it awaits.
#[derive(Debug, Deserialize)]
pub(super) struct Blocked {
    queue: String,
    head: i64,
    successor: i64,
    since_us: i64,
}

pub(super) fn blocked(scene: &Scene<'_>, heads: Vec<Blocked>) -> Vec<Finding> {
    let found = heads.into_iter().map(|Blocked { queue, head, successor, since_us }| {
        let sentence = format!(
            "Job {head} in queue {queue:?} has been waiting {} for job {successor}, which has the same ordering key and cannot start before job {head} finishes. Both jobs are blocked until the wait times out. Cancel either job, or move job {successor} to another queue.",
            scene.since(since_us)
        );
        Finding::new(Problem::OrderBlocked, Severity::Warning, &queue, sentence)
            .begun(since_us)
            .mended_by(Command::new(scene.schema, &format!("show {head}")))
    });
    found.collect()
}

/// A queue with parked jobs and no stored limits.
#[derive(Debug, Deserialize)]
pub(super) struct Stranded {
    queue: String,
    job: i64,
}

pub(super) fn stranded(scene: &Scene<'_>, queues: Vec<Stranded>) -> Vec<Finding> {
    let found = queues.into_iter().map(|Stranded { queue, job }| {
        let sentence = format!(
            "The limits of queue {queue:?} are missing from the table queue_limits, so the jobs that they held back, such as job {job}, cannot run. Set limits again with `awa limit set`."
        );
        Finding::new(Problem::LimitsMissing, Severity::Urgent, &queue, sentence)
            .mended_by(Command::new(scene.schema, "limit show").name(&queue))
    });
    found.collect()
}

/// Reports group and ordering arguments that no job has, and unordered jobs that no code has allowed.
///
/// # Errors
/// The connection is lost.
pub(super) async fn missing_args(client: &Client) -> Result<Vec<Finding>, Error> {
    let mut found = Vec::new();
    let check = async {
        for LimitedQueue { queue, limits, .. } in client.limited_queues().await? {
            let Some(limits) = limits.filter(Limits::has_keys) else { continue };
            for path in client.missing_limit_args(queue.as_str()).await? {
                let show = Command::new(client.sql().schema(), "limit show").name(queue.as_str());
                found.push(missing_arg(queue.as_str(), &limits, &path).mended_by(show));
            }
            if limits.allows_unordered() {
                let declared =
                    client.run_settled(ReadDeclaredLimits { queue: queue.clone() }).await?;
                if !declared.is_some_and(|declared| declared.allows_unordered()) {
                    let show =
                        Command::new(client.sql().schema(), "limit show").name(queue.as_str());
                    found.push(unordered(queue.as_str()).mended_by(show));
                }
            }
        }
        Ok(None)
    };
    let failure = in_time("the arguments of limited queues", check).await?;
    found.extend(failure);
    Ok(found)
}

/// An upgrade allows them in each queue that has such jobs.
fn unordered(queue: &str) -> Finding {
    let sentence = format!(
        "Queue {queue:?} runs the jobs that lack its ordering argument in any order. If it mixes kinds on purpose, declare its limits with `allow_unordered`. Otherwise, run `awa limit set` with `--unset allow-unordered`."
    );
    Finding::new(Problem::UnorderedAllowed, Severity::Note, queue, sentence)
}

fn missing_arg(queue: &str, limits: &Limits, path: &[String]) -> Finding {
    let is = |named: Option<Vec<&str>>| named.is_some_and(|named| named == path);
    let (role, harm) = match (is(limits.group_path()), is(limits.order_path())) {
        (true, false) => ("grouped", "they all share one group"),
        (_, true) if !limits.allows_unordered() => ("ordered", "they fail unless it is null"),
        (true, true) => ("grouped and ordered", "they share one group and run in no strict order"),
        (false, _) => ("ordered", "they run in no strict order"),
    };
    let sentence = format!(
        "Queue {queue:?} is {role} by the argument {:?}, which none of its newest jobs has, so {harm}. Correct it with `awa limit set`.",
        path.join(".")
    );
    // The argument may be optional, so this must not change the doctor's exit code.
    Finding::new(Problem::LimitArgMissing, Severity::Note, queue, sentence)
}
