//! Moves waiting jobs.

use awa::{Client, Effect, JobId, JobState, Selection, VerbWording};
use serde_json::json;

use super::actions::{Answer, Command, Outcome, Selected, does_not_apply, lost_race};
use super::{Done, Invocation, not_a_job};
use crate::options::Move;
use crate::options::verbs::Verb;
use crate::output::Failed;
use crate::wording::counted;

pub(super) async fn move_jobs(invocation: &Invocation, options: &Move) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    let action = selected.jobs().move_to(options.to.as_deref(), options.priority);
    selected.run(action, Moving { selected: &selected, options }).await
}

struct Moving<'a> {
    selected: &'a Selected<'a>,
    options: &'a Move,
}

impl Command for Moving<'_> {
    const VERB: Verb = Verb::Move;

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        let Selected { invocation, selection, .. } = self.selected;
        let mut json = json!({ "moved": done.report.changed() });
        if let Some(&[job]) = done.ids() {
            if done.has(job, Effect::NotFound) {
                return Ok(not_a_job(invocation, client, job).await);
            }
            if done.has(job, Effect::WrongState) && done.wrong_state(job).is_none() {
                // Repeating the move of one job succeeds.
                let text = format!("Moved job {job}. It was already there.");
                return Ok(Answer::of_each(vec![(text, 0)], json!({ "moved": 1 })));
            }
            return Ok(Answer::of_each(vec![(sentence(job, done), done.exit_code())], json));
        }
        let to = self.options.to.as_deref();
        let mut text = VerbWording::MOVE.done(&counted(done.report.changed(), "job")) + ".";
        if self.options.priority.is_none() && to == selection.texts()[0] {
            text += " --to names the queue that they are in.";
        }
        if done.report.count(Effect::LosesOrder) == 0
            && let Some(jobs) = remaining(client, selection, to).await?
        {
            json["remaining"] = jobs.into();
            text += &match jobs {
                0 => " No available job remains.".into(),
                jobs => format!(
                    " Left {} behind, because a key stays while its first job runs or cannot keep its place. Repeat the command later, after resuming any halted keys.",
                    counted(jobs, "job")
                ),
            };
        }
        Ok(Answer::new(text, json).with_code(done.exit_code()))
    }
}

fn sentence(job: JobId, done: &Outcome) -> String {
    match done.wrong_state(job) {
        Some(state) => does_not_apply(VerbWording::MOVE, job, state),
        None if done.has(job, Effect::Changed) => format!("Moved job {job}."),
        None if done.has(job, Effect::Raced) => lost_race(job),
        None => format!("Job {job} was not moved."),
    }
}

/// The available jobs that are left after a move between two queues with the same order, including new ones.
async fn remaining(
    client: &Client,
    selection: &Selection,
    to: Option<&str>,
) -> Result<Option<u64>, awa::Error> {
    let [from, ..] = selection.texts();
    let queues = client.limited_queues().await?;
    let order_of = |name| {
        queues.iter().find(|of| Some(of.queue.as_str()) == name)?.limits.as_ref()?.order_arg()
    };
    if from == to || order_of(from).is_none() || order_of(from) != order_of(to) {
        return Ok(None);
    }
    client.jobs(selection.clone().in_any_state().state(JobState::Available)).count().await.map(Some)
}
