//! Cancels jobs.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use awa::{CancelOutcome, Client, Effect, JobId, Selection};
use serde_json::{Value, json};

use super::repair::LISTED_MAX;
use super::{Done, Place, actions, no_such, why_absent};
use crate::draw::thousands;
use crate::options::Cancel;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::suggest;
use crate::wording::counted;

/// A job could not be cancelled, and may run.
const MAY_RUN: u8 = 1;

pub(super) async fn cancel(place: &Place, cancel: &Cancel) -> Done {
    let Cancel { which, state, grace_s, free_key, tree } = cancel;
    let (mut jobs, key) = (which.named(*state)?, which.only_key(*state));
    if *free_key && key.is_none() {
        return Err(Failed::input("--free-key requires --key and --kind, and no other condition"));
    }
    if jobs.is_empty() && key.is_none() {
        if *tree {
            return Err(Failed::input("--tree requires job ids or --key"));
        }
        let client = place.client().await?;
        return cancel_all(place, &client, which.selection(&client, *state).await?, cancel).await;
    }
    let client = place.client().await?;
    let mut freed = None;
    if let Some((kind, key)) = key {
        freed = if *free_key && !which.dry_run { client.free_key(kind, key).await? } else { None };
        // Another job may have got the key since it was freed.
        let found = if freed.is_some() { freed } else { client.find_by_key(kind, key).await? };
        let Some(job) = found else {
            if !which.dry_run {
                // An earlier cancellation may have released the key.
                client.await_standby().await?;
            }
            let text = format!("No job of kind {kind:?} has the key {key:?}.");
            place.say(&text, &json!({ "found": false }))?;
            return Ok(ExitCode::from(NOT_FOUND));
        };
        jobs.push(job);
    }
    if which.dry_run {
        if *tree {
            jobs.extend(client.left_running(&jobs).await?.into_values().flatten());
        }
        return cancel_all(place, &client, Selection::ids(jobs), cancel).await;
    }
    if *tree {
        return cancel_trees(place, &client, &jobs, Duration::from_secs(*grace_s)).await;
    }
    let outcomes = client.cancel(&jobs, Duration::from_secs(*grace_s)).await?;
    let left = warn_of_descendants(&client, &jobs).await;
    let told = outcomes.iter().map(|(job, outcome)| match (freed, outcome) {
        (Some(_), CancelOutcome::AlreadyEnded(_) | CancelOutcome::NotFound) => (
            format!("Released the key of job {job}, which had already finished."),
            0,
            json!({ "job": job.0, "cancelled": false, "freed": true }),
        ),
        _ => told(*job, *outcome),
    });
    let mut told: Vec<_> = told.collect();
    for (job, (text, code, value)) in outcomes.keys().zip(&mut told) {
        if let Some(left) = left.get(job) {
            value["left_running"] = left.len().into();
        }
        if *code == NOT_FOUND {
            *text = why_absent(&client, *job).await;
        }
    }
    let text: Vec<_> = told.iter().map(|(text, ..)| text.as_str()).collect();
    let code = exit_code(&told.iter().map(|(_, code, _)| *code).collect::<Vec<_>>());
    let mut values: Vec<_> = told.iter().map(|(.., value)| value.clone()).collect();
    let is_one = values.len() == 1;
    let value = if is_one { values.remove(0) } else { Value::Array(values) };
    place.say(&text.join("\n"), &value)?;
    Ok(ExitCode::from(code))
}

/// Cancels these jobs with all their attached descendants.
async fn cancel_trees(place: &Place, client: &Client, roots: &[JobId], grace: Duration) -> Done {
    let mut outcomes = BTreeMap::new();
    for root in roots {
        let mut tree = client.cancel_tree(*root, grace).await?;
        // A batch, or a job that was pruned, is a valid root.
        if tree.len() > 1 && tree.get(root) == Some(&CancelOutcome::NotFound) {
            tree.remove(root);
        }
        // If trees overlap, a job's first outcome counts.
        tree.append(&mut outcomes);
        outcomes = tree;
    }
    let said = Sum::of(outcomes.values().copied());
    place.say(&said.sentences(), &said.to_json())?;
    let codes = Vec::from_iter(outcomes.into_iter().map(|(job, outcome)| told(job, outcome).1));
    Ok(ExitCode::from(exit_code(&codes)))
}

/// Reports the descendants that the cancellation does not reach. It is committed, so a failure to read them is only a warning.
async fn warn_of_descendants(client: &Client, jobs: &[JobId]) -> BTreeMap<JobId, Vec<JobId>> {
    let left = client.left_running(jobs).await.unwrap_or_else(|error| {
        eprintln!("awa: {}", Failed::other("could not check for descendants", error));
        BTreeMap::new()
    });
    for (job, below) in left.iter().take(LISTED_MAX) {
        let below = counted(below.len() as i64, "unfinished descendant");
        let warning = format!(
            "job {job} has {below} that will still run. To cancel all of them, run `awa cancel {job} --tree`."
        );
        eprintln!("awa: {}", suggest::in_text(&warning));
    }
    if left.len() > LISTED_MAX {
        eprintln!("awa: and {}.", counted((left.len() - LISTED_MAX) as i64, "similar warning"));
    }
    left
}

/// Cancels all jobs that match.
async fn cancel_all(
    place: &Place,
    client: &Client,
    selection: Selection,
    Cancel { which, grace_s, .. }: &Cancel,
) -> Done {
    let report = actions::run(
        place,
        "Cancelling",
        which,
        client.jobs(selection).cancel(Duration::from_secs(*grace_s)),
    )
    .await?;
    if which.dry_run {
        return actions::would(place, "cancel", "unfinished", &report);
    }
    let [forced, ended, may_run, gone] =
        [Effect::Forced, Effect::WrongState, Effect::MayRun, Effect::NotFound]
            .map(|effect| report.count(effect));
    let said = Sum { cancelled: report.changed() - forced, forced, ended, may_run, gone };
    let mut json = said.to_json();
    if let left @ 1.. = report.count(Effect::LeftRunning) {
        json["left_running"] = left.into();
    }
    let text = said.sentences()
        + &actions::lines(&report, |effect| {
            matches!(effect, Effect::AlsoCancelled | Effect::SeesCancellation)
        });
    actions::print(place, &text, json, &report)?;
    Ok(ExitCode::from(if said.may_run > 0 { MAY_RUN } else { 0 }))
}

/// How many jobs came to which end. They add up to those that matched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum {
    cancelled: u64,
    forced: u64,
    ended: u64,
    may_run: u64,
    gone: u64,
}

impl Sum {
    fn of(outcomes: impl Iterator<Item = CancelOutcome>) -> Self {
        let mut sum = Self::default();
        for outcome in outcomes {
            *match outcome {
                CancelOutcome::Cancelled | CancelOutcome::Stopped => &mut sum.cancelled,
                CancelOutcome::Forced => &mut sum.forced,
                CancelOutcome::AlreadyEnded(_) => &mut sum.ended,
                CancelOutcome::Running | CancelOutcome::KeptMoving => &mut sum.may_run,
                CancelOutcome::NotFound => &mut sum.gone,
            } += 1;
        }
        sum
    }

    const fn matched(&self) -> u64 {
        self.cancelled + self.forced + self.ended + self.may_run + self.gone
    }

    /// Sentences for a person. They mention only what there is.
    fn sentences(&self) -> String {
        let (matched, done) = (self.matched(), self.cancelled + self.forced);
        let mut text = match matched {
            0 => return "No jobs matched; nothing was cancelled.".to_owned(),
            _ if done == matched => format!("Cancelled {}.", counted(done, "job")),
            _ => format!(
                "Cancelled {} of the {} that matched.",
                thousands(done as i64),
                counted(matched, "job")
            ),
        };
        for (jobs, what) in [
            (self.forced, "force-cancelled because the worker did not stop the handler in time"),
            (self.ended, "had already finished"),
            (self.may_run, "may still run (already started, or locked by another session)"),
            (self.gone, "no longer stored"),
        ] {
            if jobs > 0 {
                text += &format!(" {} {what}.", thousands(jobs as i64));
            }
        }
        text
    }

    /// The same as JSON. `matched` is the sum of the others, but for `forced`, which are among the cancelled ones.
    fn to_json(self) -> Value {
        json!({
            "matched": self.matched(),
            "cancelled": self.cancelled + self.forced,
            "forced": self.forced,
            "ended": self.ended,
            "may_run": self.may_run,
            "not_found": self.gone,
        })
    }
}

/// The exit code for several jobs, of those of each: a job that may still run comes first, then one that doesn't exist. Jobs that
/// had ended count only if there are no others.
fn exit_code(codes: &[u8]) -> u8 {
    let order = [MAY_RUN, NOT_FOUND, 0, NOT_ALLOWED];
    order.into_iter().find(|code| codes.contains(code)).unwrap_or_default()
}

/// The answer for one job as text, the exit code, and the answer as JSON.
fn told(job: JobId, outcome: CancelOutcome) -> (String, u8, Value) {
    let cancelled = |text: &str, how: &str| {
        (
            format!("Cancelled job {job}{text}."),
            0,
            json!({ "job": job.0, "cancelled": true, "how": how }),
        )
    };
    let left = |text, code| (text, code, json!({ "job": job.0, "cancelled": false }));
    match outcome {
        CancelOutcome::Cancelled => cancelled("", "waiting"),
        CancelOutcome::Stopped => cancelled(": its worker stopped it", "stopped"),
        CancelOutcome::Forced => {
            cancelled(" by force: its worker did not stop it in time", "forced")
        }
        CancelOutcome::Running => {
            let why = "is running and was not cancelled: another session holds its locks";
            left(format!("Job {job} {why}. Try again."), MAY_RUN)
        }
        CancelOutcome::AlreadyEnded(state) => {
            left(format!("Job {job} is already {state}."), NOT_ALLOWED)
        }
        CancelOutcome::KeptMoving => {
            left(format!("Job {job} changed state concurrently; try again."), MAY_RUN)
        }
        CancelOutcome::NotFound => {
            (no_such(job), NOT_FOUND, json!({ "job": job.0, "found": false }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of a cancel of many jobs add up, and those that are zero aren't mentioned.
    #[test]
    fn a_cancel_of_many_jobs_adds_up() {
        let ended = CancelOutcome::AlreadyEnded(awa::JobState::Completed);
        let sum = |of: &[CancelOutcome]| Sum::of(of.iter().copied());
        assert_eq!(sum(&[]).sentences(), "No jobs matched; nothing was cancelled.");
        assert_eq!(sum(&[CancelOutcome::Cancelled]).sentences(), "Cancelled 1 job.");
        let all = [
            CancelOutcome::Cancelled,
            CancelOutcome::Stopped,
            ended,
            CancelOutcome::Running,
            CancelOutcome::NotFound,
        ];
        assert_eq!(
            sum(&all).sentences(),
            "Cancelled 2 of the 5 jobs that matched. 1 had already finished. \
             1 may still run (already started, or locked by another session). 1 no longer stored."
        );
        let json = sum(&[CancelOutcome::Forced, CancelOutcome::Cancelled, ended]).to_json();
        assert_eq!(
            (&json["matched"], &json["cancelled"], &json["forced"]),
            (&json!(3), &json!(2), &json!(1))
        );
    }

    /// Scripts can tell by the exit code whether a job may still run.
    #[test]
    fn the_exit_code_is_that_of_the_job_to_look_at() {
        for (codes, code) in [
            (&[0, NOT_ALLOWED][..], 0),
            (&[NOT_ALLOWED, NOT_ALLOWED], NOT_ALLOWED),
            (&[0, NOT_FOUND, NOT_ALLOWED], NOT_FOUND),
            (&[0, NOT_FOUND, MAY_RUN], MAY_RUN),
        ] {
            assert_eq!(exit_code(codes), code, "{codes:?}");
        }
    }
}
