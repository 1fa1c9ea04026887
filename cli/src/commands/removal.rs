//! `awa remove-queue`.

use std::process::ExitCode;

use awa::UserError;
use serde_json::json;

use super::{Done, Invocation, shown};
use crate::output::{Failed, NOT_ALLOWED};

pub(super) async fn remove_queue(invocation: &Invocation, queue: &str) -> Done {
    invocation.client().await?.remove_queue(queue).await.map_err(|error| {
        match error.as_user_error() {
            Some(UserError::QueueInUse { schedules: 0, .. }) => {
                Failed::from(error).with_code(NOT_ALLOWED)
            }
            Some(UserError::QueueInUse { .. }) => Failed::from(error)
                .with("`awa schedules` lists each schedule's queue")
                .with_code(NOT_ALLOWED),
            Some(_) | None => error.into(),
        }
    })?;
    let text = format!("Queue {} is removed.", shown(queue));
    invocation.say(&text, &json!({ "queue": queue, "removed": true }))?;
    Ok(ExitCode::SUCCESS)
}
