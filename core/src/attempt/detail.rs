//! An error's detail: the text that operators see instead of its message, such as `step "ship": out of stock`. The message
//! belongs to the application, which may compare it.

use alloc::format;
use alloc::string::String;

use crate::workflow::promise::{Entry, FAILURE, Promise};

/// The detail of `text`, which adds context to an error with this message and detail.
#[must_use]
pub fn detail_in_context(text: &str, message: &str, detail: &str) -> String {
    match text.strip_suffix(message) {
        Some(context) if context.is_empty() || context.ends_with(": ") => {
            format!("{context}{detail}")
        }
        Some(_) | None => format!("{text}: {detail}"),
    }
}

/// The marker whose value is the detail of the [`Entry::failure`] with this name. The failure's own value is always a string.
#[must_use]
pub fn detail_marker(failure: &str) -> Entry {
    Entry::handled(&failure.replace(FAILURE, "\tdetail "))
}

/// What operators see of a step's stored failure, as JSON text: its detail among the job's `entries`, or else its message.
#[must_use]
pub fn shown_failure<'a>(entries: &'a [Promise], failure: &'a Promise) -> Option<&'a str> {
    failure.failed_step()?;
    let marker = detail_marker(&failure.name).name;
    entries.iter().find(|entry| entry.name == marker).unwrap_or(failure).value.as_deref()
}
