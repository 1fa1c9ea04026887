//! `awa reschedule`: gives scheduled and retryable jobs another run time.

use awa::{Client, Effect, Instant, JobId, JobState, VerbWording};
use serde_json::json;

use super::actions::{Answer, Command, Outcome, Selected, does_not_apply, lost_race};
use super::{Done, Invocation, not_a_job};
use crate::options::verbs::Verb;
use crate::options::{Reschedule, times};
use crate::output::{Failed, instant};
use crate::suggest;
use crate::wording::counted;

pub(super) async fn reschedule(invocation: &Invocation, options: &Reschedule) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    let at = times::resolve(options.at, &selected.client).await?;
    selected
        .run(selected.jobs().reschedule(at.map(awa::system_time)), Rescheduling { invocation, at })
        .await
}

struct Rescheduling<'a> {
    invocation: &'a Invocation,
    at: Option<Instant>,
}

impl Command for Rescheduling<'_> {
    const VERB: Verb = Verb::Reschedule;

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        let changed = done.report.changed();
        Ok(match done.ids() {
            Some(&[job]) if done.has(job, Effect::NotFound) => {
                not_a_job(self.invocation, client, job).await
            }
            Some(&[job]) => Answer::of_each(
                vec![(self.sentence(job, done), done.exit_code())],
                json!({ "job": job.0, "rescheduled": changed > 0 }),
            ),
            Some(_) | None => {
                let when =
                    self.at.map_or_else(|| "now".to_owned(), |at| format!("at {}", instant(at)));
                let text = format!("Rescheduled {} to run {when}.", counted(changed, "job"));
                let json = json!({ "matched": done.report.matched(), "changed": changed });
                Answer::new(text, json).with_code(done.exit_code())
            }
        })
    }
}

impl Rescheduling<'_> {
    fn sentence(&self, job: JobId, done: &Outcome) -> String {
        match (done.wrong_state(job), self.at) {
            (Some(JobState::WaitingExternal), _) => suggest::in_text(&format!(
                "Job {job} is waiting for a signal or another job, so it cannot be rescheduled: see `awa show {job}`."
            )),
            (Some(state), _) => does_not_apply(VerbWording::RESCHEDULE, job, state),
            _ if !done.has(job, Effect::Changed) => lost_race(job),
            (None, None) => format!("Job {job} is now available."),
            (None, Some(at)) => format!("Job {job} will run at {}.", instant(at)),
        }
    }
}
