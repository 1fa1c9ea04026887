//! Reports what a retry does with a job's stored steps.

use awa::{Client, Effect, JobId, Promise, PromiseKind, PromiseOutcome};

use crate::commands::actions::{Answer, Outcome};
use crate::output::Failed;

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
    let stored = match client.workflow(job).await {
        Ok(workflow) => workflow.steps,
        Err(error) => {
            return Some(Failed::other("could not check stored steps", error).to_string());
        }
    };
    let has_value = |step: &&Promise| {
        step.kind == PromiseKind::Step && step.outcome == Some(PromiseOutcome::Completed)
    };
    let completed = listed(stored.iter().filter(has_value).map(|step| step.name.as_str()));
    (!completed.is_empty()).then(|| {
        format!(
            "job {job} keeps the stored values of {completed}, which used its old args. To run steps again, retry with \
             --from-step NAME or --fresh."
        )
    })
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
