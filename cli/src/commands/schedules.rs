//! Lists and changes schedules.

use std::process::ExitCode;

use awa::engine::ScheduledJob;
use awa::schedule::JobOptions;
use awa::{NewSchedule, Schedule, ScheduleState, ScheduleStatus, UserError};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::pause::user;
use super::workflows::track::job_of;
use super::{Done, Invocation, shown};
use crate::draw::table;
use crate::options::schedules::{ChangeSchedule, Definition, ScheduleAction};
use crate::output::{Failed, NOT_ALLOWED, instant, is_terminal};

pub(super) async fn list(invocation: &Invocation) -> Done {
    let client = invocation.client().await?;
    let schedules = if invocation.json {
        client.schedule_statuses().await?
    } else {
        client.schedule_outlines().await?
    };
    let rows = Vec::from_iter(schedules.iter().map(cells));
    let text = if rows.is_empty() {
        "No schedules.".to_owned()
    } else if is_terminal() {
        table::render(["schedule", "cron", "zone", "status", "enqueues", "declared"], &rows)
    } else {
        Vec::from_iter(rows.iter().map(line)).join("\n")
    };
    let listed: Result<Vec<_>, _> = schedules.iter().map(Listed::of).collect();
    invocation
        .say(&text, &listed.map_err(|error| Failed::other("read a schedule's job", error))?)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn change(invocation: &Invocation, options: ChangeSchedule) -> Done {
    let ChangeSchedule { action, name, by, dry_run, definition } = options;
    if definition.cron.is_some() && !matches!(action, ScheduleAction::Set) {
        let misplaced =
            Failed::input("--cron and --job apply only to `awa schedule set`".to_owned());
        return Err(misplaced.with_code(2));
    }
    if dry_run {
        schedule_of(definition)?.check(&name)?;
        let text = format!("Schedule {} is valid, and was not stored.", shown(&name));
        invocation.say(&text, &json!({ "schedule": name, "dry_run": true }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let client = invocation.client().await?;
    let (text, mut value) = match action {
        ScheduleAction::Set => {
            let next_at = instant(client.set_schedule(&name, schedule_of(definition)?).await?);
            client.flush_notifications().await;
            let stored = client
                .schedule_outlines()
                .await?
                .into_iter()
                .map(|status| status.schedule)
                .find(|stored| stored.name == name);
            let queue =
                stored.map(|stored| format!(" for queue {}", shown(stored.job.queue.as_str())));
            let queue = queue.unwrap_or_default();
            (
                format!("is stored{queue}; its next occurrence is {next_at}"),
                json!({ "next_at": next_at }),
            )
        }
        ScheduleAction::Pause => {
            client.pause_schedule(&name, &user(by)).await?;
            ("is paused".to_owned(), json!({ "paused": true }))
        }
        ScheduleAction::Resume => {
            client.resume_schedule(&name).await?;
            ("is resumed".to_owned(), json!({ "paused": false }))
        }
        ScheduleAction::Run => {
            let job = client.run_schedule(&name).await.map_err(|error| {
                let is_busy = matches!(
                    error.as_user_error(),
                    Some(UserError::ScheduleBusy { .. } | UserError::ScheduleKeyHeld { .. })
                );
                if is_busy { Failed::from(error).with_code(NOT_ALLOWED) } else { error.into() }
            })?;
            client.flush_notifications().await;
            (format!("enqueued job {job}"), json!({ "job": job.0 }))
        }
        ScheduleAction::Remove => {
            client.remove_schedule(&name).await?;
            ("was removed".to_owned(), json!({ "removed": true }))
        }
    };
    value["schedule"] = name.as_str().into();
    invocation.say(&format!("Schedule {} {text}.", shown(&name)), &value)?;
    Ok(ExitCode::SUCCESS)
}

fn schedule_of(definition: Definition) -> Result<NewSchedule, Failed> {
    let Definition { cron, job, queue, zone, catch_up, skip_overlap, on_failure, on_cancel } =
        definition;
    // The parser requires both options.
    let mut job = job_of("--job", &job.unwrap_or_default(), &queue)?;
    if let Some(hook) = on_failure {
        let hook = job_of("--on-failure", &hook, &queue)?;
        job = if on_cancel { job.on_failure_or_cancel(hook) } else { job.on_failure(hook) };
    }
    let schedule = NewSchedule::new(&cron.unwrap_or_default(), &zone, job).catch_up(catch_up);
    Ok(if skip_overlap { schedule.skip_overlap() } else { schedule })
}

fn line([name, expression, zone, status, job, declared]: &[String; 6]) -> String {
    format!("{name}: {expression} in {zone}; {status}; enqueues {job}; declared {declared}")
}

fn cells(status: &ScheduleStatus) -> [String; 6] {
    let schedule = &status.schedule;
    let Schedule { name, expression, zone, next_at, .. } = schedule;
    let mut next = match (status.error(), &schedule.paused_by) {
        (Some(error), _) => format!("invalid: {}", shown(error)),
        _ if status.state() == ScheduleState::Pending => {
            "pending until a worker validates it".to_owned()
        }
        _ if status.state() == ScheduleState::Stopped => "stopped".to_owned(),
        (None, Some(by)) => format!("paused by {}", shown(by)),
        (None, None) => format!("next {}", instant(*next_at)),
    };
    if status.skip_overlap {
        next += &format!("; skips overlapping runs ({} so far)", status.skipped);
    }
    let options = JobOptions::of(status).unwrap_or_default();
    if let Some((key, _)) = &options.key {
        next += &format!("; unique key {} ({} skipped)", shown(key), status.skipped);
    }
    if let Some((hook, _)) = &options.hook {
        next += &format!("; failure hook {}", shown(hook.kind.as_str()));
    }
    let undeclared = if status.is_undeclared { "; no worker declares it any more" } else { "" };
    let last = match (schedule.last_job, schedule.last_at) {
        (Some(job), Some(at)) => format!("; last job {job}, for {}", instant(at)),
        _ => String::new(),
    };
    let (by, at) = (shown(&schedule.declared_by), instant(schedule.declared_at));
    let (name, expression, zone) = (shown(name), shown(expression), shown(zone));
    let job = format!(
        "{} on queue {}",
        shown(schedule.job.kind.as_str()),
        shown(schedule.job.queue.as_str())
    );
    [name, expression, zone, next + &last, job, format!("by {by} at {at}{undeclared}")]
}

/// A schedule as JSON.
#[derive(Serialize)]
struct Listed {
    #[serde(flatten)]
    status: Value,
    job: JobInput,
    on_failure: Option<JobInput>,
    on_cancel: bool,
}

/// A schedule's job, as `--job` accepts it.
#[derive(Serialize)]
struct JobInput {
    kind: String,
    queue: String,
    args: Box<RawValue>,
    priority: i16,
    shard: i16,
    max_attempts: i16,
    deadline_s: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_in_s: Option<f64>,
    tags: Option<Box<RawValue>>,
    metadata: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    period_s: Option<f64>,
}

impl Listed {
    fn of(status: &ScheduleStatus) -> serde_json::Result<Self> {
        let options = JobOptions::of(status).unwrap_or_default();
        let hook = options.hook.as_ref();
        Ok(Self {
            status: as_json(status),
            job: JobInput::of(&status.schedule.job, &options)?,
            on_failure: hook
                .map(|(job, _)| JobInput::of(job, &JobOptions::default()))
                .transpose()?,
            on_cancel: hook.is_some_and(|(_, on_cancel)| *on_cancel),
        })
    }
}

impl JobInput {
    fn of(job: &ScheduledJob, options: &JobOptions) -> serde_json::Result<Self> {
        let payload = awa::engine::Payload::parse(job.payload.as_deref());
        Ok(Self {
            kind: job.kind.as_str().to_owned(),
            queue: job.queue.as_str().to_owned(),
            args: serde_json::from_str(&job.args)?,
            priority: job.priority.0,
            shard: job.shard.0,
            max_attempts: job.max_attempts,
            deadline_s: payload.deadline().map(|deadline| deadline.as_micros() as f64 / 1e6),
            expires_in_s: payload.expires_in().map(|span| span.as_micros() as f64 / 1e6),
            tags: payload.tags().map(serde_json::from_str).transpose()?,
            metadata: payload.metadata().map(serde_json::from_str).transpose()?,
            key: options.key.as_ref().map(|(key, _)| key.clone()),
            until: options.until(),
            period_s: options.period().map(|period| period.as_micros() as f64 / 1e6),
        })
    }
}

fn as_json(status: &ScheduleStatus) -> Value {
    let schedule = &status.schedule;
    json!({
        "name": schedule.name,
        "expression": schedule.expression,
        "zone": schedule.zone,
        "kind": schedule.job.kind.as_str(),
        "queue": schedule.job.queue.as_str(),
        "catch_up": schedule.catch_up,
        "next_at": instant(schedule.next_at),
        "paused_by": schedule.paused_by,
        "last_at": schedule.last_at.map(instant),
        "last_job": schedule.last_job.map(|job| job.0),
        "declared_by": schedule.declared_by,
        "declared_at": instant(schedule.declared_at),
        "undeclared": status.is_undeclared,
        "state": status.state().as_str(),
        "error": status.error(),
        "skip_overlap": status.skip_overlap,
        "skipped": status.skipped,
        "last_skipped_at": status.last_skipped_at.map(instant),
    })
}
