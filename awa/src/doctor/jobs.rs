//! Jobs that wait for too long, or for a worker that can run them.

use awa_driver::core::Instant;
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::limits::Throttle;
use super::scene::Scene;
use super::words::{self, Command, counted, one_line};

/// Jobs without a worker are reported this many times sooner than others. That still allows for a restart.
const UNSERVED_SOONER: u32 = 10;

/// A database with a copy of an installation.
#[derive(Debug, Deserialize)]
pub(super) struct Copied {
    database: String,
}

/// Reports a copy that nobody has accepted (H72).
pub(super) fn copied(scene: &Scene<'_>, copies: Vec<Copied>) -> Vec<Finding> {
    let found = copies.into_iter().map(|Copied { database }| {
        let sentence = format!(
            "Database {database:?} was restored, copied or renamed, so its jobs are on hold. Accept the copy if it replaces the original. For a test copy, first run `awa cancel --all` twice (cancelling can enqueue failure hooks) and pause the schedules."
        );
        Finding::new(Problem::Copy, Severity::Urgent, &database, sentence).mended_by(Command::new(scene.schema, "accept-copy"))
    });
    found.collect()
}

/// A queue with its oldest waiting job.
#[derive(Debug, Deserialize)]
pub(super) struct Queue {
    queue: String,
    job: i64,
    workers: i64,
    due_us: i64,
    paused_by: Option<String>,
    reason: Option<String>,
    paused_us: Option<i64>,
    paused_until_us: Option<i64>,
    all_paused: Option<bool>,
    throttle: Option<Throttle>,
}

/// Reports queues whose oldest job has waited for longer than the limit.
pub(super) fn waiting(scene: &Scene<'_>, queues: Vec<Queue>) -> Vec<Finding> {
    let limit = |of: &Queue| {
        let is_unserved = of.workers == 0 && of.paused_us.is_none();
        scene.options.waiting / if is_unserved { UNSERVED_SOONER } else { 1 }
    };
    let late = queues.into_iter().filter(|of| scene.age(of.due_us) >= limit(of));
    late.map(|of| waits(scene, &of)).collect()
}

fn waits(scene: &Scene<'_>, of: &Queue) -> Finding {
    let Queue { queue, job, workers, due_us, .. } = of;
    let waits = format!("Job {job} in queue {queue:?} has been waiting {}", scene.since(*due_us));
    let found = |severity, sentence| {
        Finding::new(Problem::OldestJobWaits, severity, queue, sentence).begun(*due_us)
    };
    if let (Some(by), Some(reason), Some(us)) = (&of.paused_by, &of.reason, of.paused_us) {
        let (paused, resume) = if of.all_paused == Some(true) {
            ("all queues are paused", Command::new(scene.schema, "resume --all"))
        } else {
            ("the queue is paused", Command::new(scene.schema, "resume").name(queue))
        };
        let why = format!("{paused} by {by:?} {} ({reason:?})", scene.since(us));
        // A late `awa resume` would end somebody's newer pause.
        let end = match of.paused_until_us.map(Instant::from_unix_us) {
            Some(until) => {
                format!("The pause ends at {}, or with `{resume}`", words::time(until))
            }
            None => format!("Run `{resume}` when the pause is no longer needed"),
        };
        let sentence = format!("{waits}, because {why}. {end}.");
        return found(Severity::Note, sentence).mended_by(Command::new(scene.schema, "queues"));
    }
    if *workers == 0 {
        let sentence = format!(
            "{waits}, and the queue has no workers. Start your service's workers, or `awa work`."
        );
        let is_late = scene.age(*due_us) >= scene.options.waiting;
        found(if is_late { Severity::Urgent } else { Severity::Warning }, sentence)
            .mended_by(Command::new(scene.schema, "queues"))
    } else if let Some(throttle) = of.throttle {
        found(Severity::Note, format!("{waits}, because {}.", throttle.cause()))
            .mended_by(Command::new(scene.schema, &format!("show {job}")))
    } else {
        let processes = if *workers == 1 { "process" } else { "processes" };
        let but = format!("although the queue has {workers} worker {processes}");
        let advice = "Check for slow or stuck jobs, or add workers or concurrency.";
        found(Severity::Warning, format!("{waits}, {but}. {advice}"))
            .mended_by(Command::new(scene.schema, "queues --watch"))
    }
}

/// Jobs of one kind that workers claimed but could not run, because no handler is registered or the
/// args do not deserialize. The jobs are `scheduled` and will be retried.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct UnsupportedKind {
    /// The queue name.
    pub queue: String,
    /// The job kind.
    pub kind: String,
    /// The number of jobs.
    pub jobs: i64,
    /// The error reported for one of the jobs, truncated to 200 characters. It may contain job
    /// args.
    pub why: String,
    since_us: i64,
}

/// Reports kinds that no worker could run.
pub(super) fn unknown(scene: &Scene<'_>, kinds: Vec<UnsupportedKind>) -> Vec<Finding> {
    let found = kinds.into_iter().map(|of| {
        let UnsupportedKind { queue, kind, jobs, since_us, why } = of;
        let jobs = counted(jobs, "job");
        let since = scene.since(since_us);
        let sentence = format!(
            "Workers could not run {jobs} of kind {kind:?} in queue {queue:?}; the oldest has been waiting {since}"
        );
        let list = Command::new(scene.schema, "list --state=scheduled");
        Finding::new(Problem::UnknownKind, Severity::Warning, &kind, format!("{sentence}."))
            .quoting(&kind, format!("{sentence}: {}.", one_line(&why)))
            .begun(since_us)
            .mended_by(list.option("queue", &queue).option("kind", &kind))
    });
    found.collect()
}
