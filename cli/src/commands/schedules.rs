//! Lists and changes schedules.

use std::process::ExitCode;

use awa::Schedule;
use serde_json::{Value, json};

use super::pause::user;
use super::{Done, Place, shown};
use crate::options::{ChangeSchedule, ScheduleAction};
use crate::output::instant;

pub(super) async fn list(place: &Place) -> Done {
    let schedules = place.client().await?.schedules().await?;
    let lines: Vec<_> = schedules.iter().map(line).collect();
    let text = if lines.is_empty() { "No schedules.".to_owned() } else { lines.join("\n") };
    place.say(&text, &schedules.iter().map(as_json).collect::<Value>())?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn change(place: &Place, options: ChangeSchedule) -> Done {
    let ChangeSchedule { action, name, by } = options;
    let client = place.client().await?;
    let (text, mut value) = match action {
        ScheduleAction::Pause => {
            client.pause_schedule(&name, &user(by)?).await?;
            ("is paused".to_owned(), json!({ "paused": true }))
        }
        ScheduleAction::Resume => {
            client.resume_schedule(&name).await?;
            ("is not paused".to_owned(), json!({ "paused": false }))
        }
        ScheduleAction::Run => {
            let job = client.run_schedule(&name).await?;
            client.flush_notifications().await;
            (format!("enqueued job {job}"), json!({ "job": job.0 }))
        }
        ScheduleAction::Remove => {
            client.remove_schedule(&name).await?;
            ("was removed".to_owned(), json!({ "removed": true }))
        }
    };
    value["schedule"] = name.as_str().into();
    place.say(&format!("Schedule {} {text}.", shown(&name)), &value)?;
    Ok(ExitCode::SUCCESS)
}

fn line(schedule: &Schedule) -> String {
    let Schedule { name, expression, zone, next_at, .. } = schedule;
    let next = match &schedule.paused_by {
        Some(by) => format!("paused by {}", shown(by)),
        None => format!("next {}", instant(*next_at)),
    };
    let last = match (schedule.last_job, schedule.last_at) {
        (Some(job), Some(at)) => format!("; last job {job}, for {}", instant(at)),
        _ => String::new(),
    };
    let (by, at) = (shown(&schedule.declared_by), instant(schedule.declared_at));
    let (name, expression, zone) = (shown(name), shown(expression), shown(zone));
    format!("{name}: {expression} in {zone}; {next}{last}; declared by {by} at {at}")
}

fn as_json(schedule: &Schedule) -> Value {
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
    })
}
