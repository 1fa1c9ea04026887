//! Cancels jobs.

use std::process::ExitCode;
use std::time::Duration;

use awa::{Client, Effect, JobId, JobState, Selection, VerbWording};
use serde_json::{Value, json};

use super::actions::{Answer, Command, FAILURE, Outcome, Selected, explain_kind, lost_race, would};
use super::{Done, Invocation, why_absent};
use crate::draw::thousands;
use crate::options::Cancel;
use crate::options::verbs::Verb;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, is_terminal};
use crate::wording::counted;

pub(super) async fn cancel(invocation: &Invocation, options: &Cancel) -> Done {
    let Cancel { which, state, grace_s, free_key, tree } = options;
    let is_named = !which.named(*state)?.is_empty();
    let key = which.only_key(*state);
    if *free_key && key.is_none() {
        return Err(Failed::input("--free-key requires --key and --kind, and no other condition"));
    }
    let mut selected = Selected::connect(invocation, which, *state).await?;
    let mut to_free = None;
    let mut holder = None;
    if let Some((kind, key)) = key {
        let jobs = selected.client.jobs_of_key(kind, key).await?;
        let Some(&job) = jobs.first() else {
            if !which.dry_run {
                // An earlier cancellation may have released the key.
                selected.client.await_standby().await?;
            }
            let text = format!("No job of kind {kind:?} has the key {key:?}.");
            invocation.say(&text, &json!({ "found": false }))?;
            explain_kind(invocation, &selected.client, &selected.selection).await;
            return Ok(ExitCode::from(NOT_FOUND));
        };
        holder = Some(job);
        selected.selection = Selection::ids(jobs);
        to_free = free_key.then_some(HeldKey { kind, key, job });
    }
    let grace = Duration::from_secs(*grace_s);
    let jobs = selected.jobs();
    let action = if *tree { jobs.cancel_tree(grace) } else { jobs.cancel(grace) };
    let is_per_job = (is_named || key.is_some()) && !tree;
    selected.run(action, Cancelling { is_per_job, holder, to_free, is_freed: false }).await
}

#[derive(Clone, Copy)]
struct HeldKey<'a> {
    kind: &'a str,
    key: &'a str,
    job: JobId,
}

struct Cancelling<'a> {
    /// Whether each job gets its own sentence.
    is_per_job: bool,
    /// The first job of the key, if the jobs are selected by one.
    holder: Option<JobId>,
    to_free: Option<HeldKey<'a>>,
    is_freed: bool,
}

impl Command for Cancelling<'_> {
    const VERB: Verb = Verb::Cancel;

    fn lists(&self, effect: Effect) -> bool {
        self.is_per_job && effect == Effect::LeftRunning
    }

    fn plan(&self, plan: &Outcome) -> Answer {
        let mut answer = would(VerbWording::CANCEL, plan);
        if let Some(HeldKey { kind, key, job }) = self.to_free {
            answer.text += &format!(" Would release the key {key:?} of job {job}.");
            answer.json["frees"] = json!({ "kind": kind, "key": key, "job": job.0 });
        }
        answer
    }

    fn has_changes(&self, plan: &Outcome) -> bool {
        plan.has_changes() || self.to_free.is_some()
    }

    async fn prepare(&mut self, client: &Client) -> Result<(), Failed> {
        // Another job may have taken the key while the plan was shown.
        if let Some(HeldKey { kind, key, job }) = self.to_free {
            self.is_freed = client.free_key_of(kind, key, job).await?;
        }
        Ok(())
    }

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        let mut answer = match done.ids() {
            Some(jobs) if self.is_per_job => each(client, jobs, self.holder, done).await,
            Some(_) | None => total(done),
        };
        if let Some(HeldKey { job, .. }) = self.to_free.filter(|_| self.is_freed) {
            if self.is_per_job && matches!(answer.code, NOT_ALLOWED | NOT_FOUND) {
                answer.text = format!("Released the key of job {job}, which had already finished.");
                answer.json = job_json(job, done, json!({ "cancelled": false }));
                answer.code = 0;
            } else {
                answer.text += &format!(" Released the key of job {job}.");
            }
            answer.json["freed"] = true.into();
        }
        if done.report.count(Effect::AlsoCancelled) > 0 {
            warn_if_no_worker(client).await;
        }
        Ok(answer.covering(&[Effect::Forced, Effect::MayRun]))
    }
}

/// The report counts related jobs as cancelled, but it is the leader that passes a cancellation on to them.
async fn warn_if_no_worker(client: &Client) {
    match client.workers().await {
        Ok(workers) if workers.iter().any(|worker| !worker.is_silent) => {}
        Ok(_) => eprintln!(
            "awa: no worker is running, so the cancellation reaches the related jobs only when one starts."
        ),
        Err(error) => eprintln!("awa: {}", Failed::other("could not check for workers", error)),
    }
}

async fn each(client: &Client, jobs: &[JobId], holder: Option<JobId>, done: &Outcome) -> Answer {
    let mut lines = Vec::new();
    let mut values = Vec::new();
    for &job in jobs {
        let (text, code, fields) = one(client, job, done).await;
        lines.push((text, code));
        values.push(job_json(job, done, fields));
    }
    let json = match jobs.iter().position(|job| Some(*job) == holder) {
        _ if values.len() == 1 => values.remove(0),
        // A key always gives one object, so its other jobs become a member.
        Some(index) => {
            let mut json = values.remove(index);
            json["others"] = values.into();
            json
        }
        None => Value::Array(values),
    };
    Answer::of_each(lines, json).covering(&[Effect::Stopped])
}

/// The sentence, the exit code and the JSON fields for a named job.
async fn one(client: &Client, job: JobId, done: &Outcome) -> (String, u8, Value) {
    let cancelled = |text: &str, how: &str| {
        (format!("Cancelled job {job}{text}."), 0, json!({ "cancelled": true, "how": how }))
    };
    let left = |text, code| (text, code, json!({ "cancelled": false }));
    if done.has(job, Effect::Forced) {
        cancelled(" by force: its worker did not stop it in time", "forced")
    } else if done.has(job, Effect::Stopped) {
        cancelled(": its worker stopped it", "stopped")
    } else if done.has(job, Effect::Changed) {
        cancelled("", "waiting")
    } else if done.has(job, Effect::NotFound) {
        (why_absent(client, job).await, NOT_FOUND, json!({ "found": false }))
    } else if done.wrong_state(job) == Some(JobState::Cancelled) {
        let text =
            format!("Job {job} is already cancelled. Retrying a related job will not revive it.");
        left(text, NOT_ALLOWED)
    } else if let Some(state) = done.wrong_state(job) {
        left(format!("Job {job} is already {state}."), NOT_ALLOWED)
    } else if done.note(job, Effect::MayRun).is_some_and(|note| note.state().is_some()) {
        let why = "is running and was not cancelled: another session holds its locks";
        left(format!("Job {job} {why}. Try again."), FAILURE)
    } else {
        left(lost_race(job), FAILURE)
    }
}

fn job_json(job: JobId, done: &Outcome, mut fields: Value) -> Value {
    fields["job"] = job.0.into();
    if let left @ 1.. = done.all(Effect::LeftRunning).filter(|note| note.cause == Some(job)).count()
    {
        fields["left_running"] = left.into();
    }
    fields
}

fn total(done: &Outcome) -> Answer {
    let report = &done.report;
    let sum = Sum {
        cancelled: report.changed() - report.count(Effect::Forced),
        forced: report.count(Effect::Forced),
        ended: report.count(Effect::WrongState),
        // A confirmation skips the jobs that no longer match, and those may be unfinished.
        may_run: done.sum(&[Effect::MayRun, Effect::Raced]),
        gone: report.count(Effect::NotFound),
    };
    let mut json = sum.to_json();
    if let left @ 1.. = report.count(Effect::LeftRunning) {
        json["left_running"] = left.into();
    }
    Answer::new(sum.sentences(), json)
        .with_code(if sum.may_run > 0 { FAILURE } else { done.exit_code() })
        .covering(&[Effect::WrongState, Effect::NotFound])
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
    const fn matched(&self) -> u64 {
        self.cancelled + self.forced + self.ended + self.may_run + self.gone
    }

    /// Sentences for a person. They mention only what there is.
    fn sentences(&self) -> String {
        let (matched, done) = (self.matched(), self.cancelled + self.forced);
        let mut text = match matched {
            0 => return "No jobs matched; nothing was cancelled.".to_owned(),
            _ if done == matched => VerbWording::CANCEL.done(&counted(done, "job")) + ".",
            _ => format!(
                "Cancelled {} of the {} that matched.",
                thousands(done as i64),
                counted(matched, "job")
            ),
        };
        let forced = if is_terminal() {
            "of them had to be force-cancelled, because no worker stopped the handler in time"
        } else {
            "force-cancelled because the worker did not stop the handler in time"
        };
        for (jobs, what) in [
            (self.forced, forced),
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of a cancel of many jobs add up, and those that are zero aren't mentioned.
    #[test]
    fn a_cancel_of_many_jobs_adds_up() {
        let none = Sum::default();
        assert_eq!(none.sentences(), "No jobs matched; nothing was cancelled.");
        assert_eq!(Sum { cancelled: 1, ..none }.sentences(), "Cancelled 1 job.");
        assert_eq!(
            Sum { cancelled: 2, forced: 0, ended: 1, may_run: 1, gone: 1 }.sentences(),
            "Cancelled 2 of the 5 jobs that matched. 1 had already finished. \
             1 may still run (already started, or locked by another session). 1 no longer stored."
        );
        let json = Sum { cancelled: 1, forced: 1, ended: 1, ..none }.to_json();
        assert_eq!(
            (&json["matched"], &json["cancelled"], &json["forced"]),
            (&json!(3), &json!(2), &json!(1))
        );
    }
}
