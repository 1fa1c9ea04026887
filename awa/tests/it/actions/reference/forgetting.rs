//! Predicts which steps a retry forgets.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use awa::{Effect, JobId};

use crate::actions::case::{Bond, Forget};
use crate::actions::preview::Preview;
use crate::actions::tables;

/// The names that the handler can store, in its order.
const STEPS: [&str; 12] = [
    "begin",
    "child",
    "child result",
    "wait",
    "timer",
    "race",
    "refund",
    "nap",
    "approval",
    "charge",
    "apologize",
    "charge fee",
];

fn position(step: &str) -> usize {
    STEPS.iter().position(|name| *name == step).unwrap_or_else(|| panic!("no step is {step:?}"))
}

fn names_of(entries: &BTreeSet<(JobId, String)>, job: JobId) -> BTreeSet<&str> {
    entries.iter().filter(|(of, _)| *of == job).map(|(_, step)| step.as_str()).collect()
}

pub fn check(seen: &Preview) -> Result<()> {
    let notes = seen.plan.notes.iter().filter(|note| note.effect == Effect::Forgets);
    let planned = BTreeSet::from_iter(notes.map(|note| (note.job, note.detail.clone().unwrap())));
    let stored = tables::settled(&seen.journals);
    for &job in &seen.call.ids {
        let forgotten = names_of(&planned, job);
        let mut steps = names_of(&stored, job);
        let mut failures = names_of(&seen.failures, job);
        let expected = match seen.retry().forget {
            _ if !seen.is_taken(job) => BTreeSet::new(),
            None => BTreeSet::new(),
            Some(Forget::Everything) => steps,
            Some(Forget::Failures) => failures,
            Some(Forget::FailureOf(name)) => {
                failures.retain(|step| *step == name);
                failures
            }
            // The two sides of a race are stored in either order, so only the steps before it are known to stay.
            Some(Forget::From("child result")) if seen.args(job).bond() == Some(Bond::Races) => {
                steps.retain(|step| position(step) > position("child"));
                &steps & &forgotten
            }
            Some(Forget::From(first)) => {
                steps.retain(|step| position(step) >= position(first));
                steps
            }
        };
        ensure!(forgotten == expected, "job {job} forgets {forgotten:?} instead of {expected:?}");
    }
    Ok(())
}
