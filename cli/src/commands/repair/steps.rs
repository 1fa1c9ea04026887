//! Reports what a retry does with a job's stored steps.

use std::collections::BTreeSet;

use awa::engine::{AttemptError, Payload};
use awa::{Client, Effect, JobId, Promise, PromiseKind, PromiseOutcome};
use serde::de::IgnoredAny;

use crate::commands::actions::{Answer, Outcome};
use crate::draw::shown_lines;
use crate::output::{Failed, is_terminal};
use crate::suggest;

/// The most names that a message lists.
const LISTED_MAX: usize = 10;

/// Adds what the retry of one job forgets and abandons.
pub(super) fn with_forgotten(
    mut answer: Answer,
    outcome: &Outcome,
    [forgets, abandons]: [&str; 2],
) -> Answer {
    let forgotten =
        Vec::from_iter(outcome.all(Effect::Forgets).filter_map(|note| note.detail.clone()));
    if !forgotten.is_empty() {
        answer.text += &format!(" {forgets} {}.", listed(forgotten.iter()));
        if is_terminal() {
            answer.text +=
                " A forgotten step runs again, and a forgotten signal must be sent again.";
        }
    }
    let abandoned = Vec::from_iter(outcome.all(Effect::Abandons).map(|note| note.job.0));
    if !abandoned.is_empty() {
        answer.text += &format!(" {abandons}: {}.", listed(abandoned.iter()));
    }
    answer.json["forgotten"] = forgotten.into();
    answer.json["abandoned"] = abandoned.into();
    answer.covering(&[Effect::Forgets, Effect::Abandons])
}

/// A warning if the job would replay values that were computed from its old args.
pub(super) async fn old_values(client: &Client, job: JobId) -> Option<String> {
    let warning = read_old_values(client, job).await;
    warning.unwrap_or_else(|error| {
        Some(Failed::other("could not check stored steps", error).to_string())
    })
}

async fn read_old_values(client: &Client, job: JobId) -> Result<Option<String>, awa::Error> {
    let mut stored = client.workflow(job).await?.steps;
    stored.retain(|step| {
        step.kind == PromiseKind::Step && step.outcome == Some(PromiseOutcome::Completed)
    });
    if stored.is_empty() {
        return Ok(None);
    }
    let payload = client.load(job).await?.and_then(|row| row.payload);
    let last = Payload::parse(payload.as_deref()).errors().pop();
    let advice = match failed_item(&stored, last.as_ref()) {
        Some(item) => format!(
            "New args alone don't change a map's items. To correct the failed one without repeating the others, retry with \
             --from-step {} and --args.",
            shown_lines(&suggest::word(&item))
        ),
        None => "To run steps again, retry with --from-step NAME or --fresh.".to_owned(),
    };
    let completed = listed(stored.iter().map(|step| step.name.as_str()));
    Ok(Some(format!(
        "job {job} keeps the stored values of {completed}, which used its old args. {advice}"
    )))
}

/// The unfinished item of a map that the error names, or else the first of a map that has begun.
fn failed_item(completed: &[Promise], error: Option<&AttemptError>) -> Option<String> {
    let names = BTreeSet::from_iter(completed.iter().map(|step| &step.name));
    let unfinished = |list: &Promise| {
        let items: Vec<IgnoredAny> = serde_json::from_str(list.value.as_deref()?).ok()?;
        let all = (0..items.len()).map(|index| format!("{}/{index}", list.name));
        let left = Vec::from_iter(all.filter(|item| !names.contains(item)));
        let named = left.iter().find(|item| error.is_some_and(|error| error.names_step(item)));
        let is_halfway = left.len() < items.len() && !error.is_some_and(AttemptError::is_of_step);
        named.or_else(|| left.first().filter(|_| is_halfway)).cloned()
    };
    completed.iter().find_map(unfinished)
}

fn listed(names: impl Iterator<Item = impl std::fmt::Debug>) -> String {
    let mut names: Vec<_> = names.map(|name| format!("{name:?}")).collect();
    names.dedup();
    if names.len() > LISTED_MAX {
        let more = names.split_off(LISTED_MAX).len();
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}
