//! Plans, confirms or runs an action, however its jobs are selected. Commands differ only in their wording.

mod near_miss;
mod plan;
mod report;

use std::collections::BTreeMap;
use std::io::{BufRead as _, IsTerminal as _, Read as _};
use std::process::ExitCode;

use awa::tokio_postgres::error::SqlState;
use awa::{Action, ActionReport, Client, Effect, JobId, JobState, Note, Selection, VerbWording};
use serde_json::Value;

pub(super) use self::near_miss::{dry_run, explain_kind, warn_of_mistyped_kinds};
pub(super) use self::plan::{noun, retention_line, would};
use super::{Done, Invocation};
use crate::draw::Style;
use crate::input;
use crate::options::Which;
use crate::options::verbs::Verb;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::progress::{self, Unit};
use crate::wording::counted;

/// The exit code if a job is unreadable or may still run, or if a plan is declined.
pub(super) const FAILURE: u8 = 1;

/// The part of a command that is its own.
pub(super) trait Command {
    const VERB: Verb;
    /// Whether another command can still repair what this one leaves undone.
    const IS_REPAIRABLE: bool = true;

    /// Whether it asks even without `--confirm`. Such a command has `--yes`.
    fn asks(&self) -> bool {
        false
    }

    /// What to do after an interruption, if the command must not simply be repeated.
    fn after_interruption(&self) -> Option<String> {
        None
    }

    /// Whether the answer needs every note with this effect, and not just a sample.
    fn lists(&self, _: Effect) -> bool {
        false
    }

    /// What the cutoff of a plan excludes. It is no use for unfinished jobs, because older ones can still begin to match.
    fn later(&self) -> Option<&'static str> {
        None
    }

    fn plan(&self, plan: &Outcome) -> Answer {
        would(Self::VERB.wording(), plan)
    }

    /// Whether there is anything to confirm.
    fn has_changes(&self, plan: &Outcome) -> bool {
        plan.has_changes()
    }

    /// Runs after any confirmation, just before the action, unless its plan has no changes.
    async fn prepare(&mut self, _: &Client) -> Result<(), Failed> {
        Ok(())
    }

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed>;
}

/// A plan or a result, with the notes that its answer needs.
pub(super) struct Outcome {
    pub(super) report: ActionReport,
    /// The notes of the jobs that are selected by id.
    named: BTreeMap<JobId, Vec<Note>>,
    listed: Vec<Note>,
}

impl Outcome {
    pub(super) fn ids(&self) -> Option<&[JobId]> {
        self.report.selection().named()
    }

    /// A named job's note with this effect.
    pub(super) fn note(&self, job: JobId, effect: Effect) -> Option<&Note> {
        self.named.get(&job)?.iter().find(|note| note.effect == effect)
    }

    pub(super) fn has(&self, job: JobId, effect: Effect) -> bool {
        self.note(job, effect).is_some()
    }

    /// Whether a named id only stands for other jobs, as that of a batch does in a retry.
    pub(super) fn names_batch(&self) -> bool {
        self.named.values().any(Vec::is_empty)
    }

    /// A named job's state, if the action does not apply to it.
    pub(super) fn wrong_state(&self, job: JobId) -> Option<JobState> {
        self.note(job, Effect::WrongState)?.state()
    }

    /// All notes with an effect that the command [lists](Command::lists).
    pub(super) fn all(&self, effect: Effect) -> impl Iterator<Item = &Note> {
        self.listed.iter().filter(move |note| note.effect == effect)
    }

    /// The number of jobs and batches that are changed, whether or not they are selected.
    pub(super) fn changes(&self) -> u64 {
        self.sum(&[Effect::Changed, Effect::Revived, Effect::BatchCancelled])
    }

    /// Whether any job is changed, or has a pending request withdrawn.
    pub(super) fn has_changes(&self) -> bool {
        self.changes() + self.sum(&[Effect::Spared, Effect::RetryWithdrawn]) > 0
    }

    pub(super) fn sum(&self, effects: &[Effect]) -> u64 {
        effects.iter().map(|effect| self.report.count(*effect)).sum()
    }

    /// For named jobs: 4 if a job was not found, and otherwise 3 if none was changed.
    pub(super) fn exit_code(&self) -> u8 {
        match (self.ids(), self.report.count(Effect::NotFound), self.changes()) {
            (Some(_), 1.., _) => NOT_FOUND,
            (Some(_), 0, 0) => NOT_ALLOWED,
            (None, ..) | (Some(_), 0, 1..) => 0,
        }
    }
}

/// What a command prints first. Every effect that its text does not cover follows on a line of its own.
pub(super) struct Answer {
    pub(super) text: String,
    pub(super) json: Value,
    pub(super) code: u8,
    /// Whether it answers a downstream retry, which must not be advised again for the jobs that it left stranded.
    pub(super) is_downstream: bool,
    covered: Vec<Effect>,
}

impl Answer {
    pub(super) fn new(text: String, json: Value) -> Self {
        Self { text, json, code: 0, is_downstream: false, covered: vec![Effect::Changed] }
    }

    /// A sentence and an exit code for each named job.
    pub(super) fn of_each(lines: Vec<(String, u8)>, json: Value) -> Self {
        let (text, codes): (Vec<_>, Vec<_>) = lines.into_iter().unzip();
        Self::new(text.join("\n"), json).with_code(exit_code(&codes)).covering(&[
            Effect::WrongState,
            Effect::NotFound,
            Effect::Raced,
        ])
    }

    pub(super) fn with_code(self, code: u8) -> Self {
        Self { code, ..self }
    }

    pub(super) fn covering(mut self, effects: &[Effect]) -> Self {
        self.covered.extend(effects);
        self
    }
}

/// The sentence for a named job to whose state the action does not apply.
pub(super) fn does_not_apply(verb: VerbWording, job: JobId, state: JobState) -> String {
    format!("Job {job} is {state}: {}.", verb.rule)
}

/// The sentence for a named job that another session has changed first.
pub(super) fn lost_race(job: JobId) -> String {
    format!("Job {job} changed state concurrently; try again.")
}

/// Combines the exit codes of several jobs. Jobs in the wrong state count only if there are no others.
fn exit_code(codes: &[u8]) -> u8 {
    let order = [FAILURE, NOT_FOUND, 0, NOT_ALLOWED];
    order.into_iter().find(|code| codes.contains(code)).unwrap_or_default()
}

/// The jobs of a command line.
pub(super) struct Selected<'a> {
    pub(super) invocation: &'a Invocation,
    pub(super) which: &'a Which,
    pub(super) client: Client,
    pub(super) selection: Selection,
}

impl<'a> Selected<'a> {
    pub(super) async fn connect(
        invocation: &'a Invocation,
        which: &'a Which,
        state: Option<JobState>,
    ) -> Result<Self, Failed> {
        // A usage error needs no database.
        which.named(state)?;
        let client = invocation.client().await?;
        let selection = which.selection(&client, state).await?;
        Ok(Self { invocation, which, client, selection })
    }

    pub(super) fn jobs(&self) -> awa::Jobs<'_> {
        self.client.jobs(self.selection.clone())
    }

    pub(super) async fn run<C: Command + Sync>(&self, action: Action<'_>, mut command: C) -> Done {
        let Self { invocation, which, client, .. } = self;
        let mut action = action.limit(which.limit);
        let mut has_changes = true;
        // A command that cannot simply be repeated first learns whether it has anything to do.
        if which.dry_run
            || which.confirm
            || command.asks()
            || command.after_interruption().is_some()
        {
            let (plan, _) =
                self.watch(action, &command, "Planning", async |it| it.plan().await).await;
            let plan = plan.map_err(|error| self.rejected(C::VERB, error))?;
            let answer = command.plan(&plan);
            if which.dry_run {
                let code = plan::print(invocation, answer, &plan, command.later())?;
                near_miss::explain(self, C::VERB, &plan).await;
                return Ok(code);
            }
            has_changes = command.has_changes(&plan);
            if which.confirm || has_changes && command.asks() {
                let mut answer = plan::complete(answer, &plan, Style::of_stderr());
                eprintln!("{}", answer.text);
                report::warn_of_doubts(&plan.report);
                if has_changes && !ask(which.confirm)? {
                    answer.json["confirmed"] = false.into();
                    invocation.say("Not confirmed; nothing was changed.", &answer.json)?;
                    return Ok(ExitCode::from(FAILURE));
                }
            }
            action = client.confirm(&plan.report);
        }
        if has_changes {
            command.prepare(client).await?;
        }
        let doing = C::VERB.wording().progressive;
        let (done, processed) = self.watch(action, &command, doing, async |it| it.await).await;
        client.flush_notifications().await;
        let done = done.map_err(|error| self.interrupted(&command, error, processed))?;
        let answer = command.result(client, &done).await?;
        let code = report::print(invocation, answer, &done.report, C::IS_REPAIRABLE).map_err(
            |failed| command.after_interruption().as_deref().into_iter().fold(failed, Failed::with),
        )?;
        near_miss::explain(self, C::VERB, &done).await;
        Ok(code)
    }

    /// Shows progress and collects notes. Also returns the number of jobs that were processed.
    async fn watch(
        &self,
        action: Action<'_>,
        command: &(impl Command + Sync),
        doing: &'static str,
        finish: impl AsyncFnOnce(Action<'_>) -> Result<ActionReport, awa::Error>,
    ) -> (Result<Outcome, awa::Error>, u64) {
        let bar = self.invocation.progress.bar("Selecting", None, Unit::Jobs);
        let action = action.on_progress(|jobs, total| {
            if let Some(total) = total.filter(|total| bar.length() != Some(*total)) {
                progress::set_length(&bar, total, Unit::Jobs);
                bar.set_prefix(doing);
                bar.reset_eta();
            }
            bar.set_position(jobs);
        });
        let ids = self.selection.named().unwrap_or_default();
        let mut named = BTreeMap::from_iter(ids.iter().map(|job| (*job, Vec::new())));
        let mut listed = Vec::new();
        let action = action.on_note(|note| {
            if let Some(notes) = named.get_mut(&note.job) {
                notes.push(note.clone());
            }
            if command.lists(note.effect) {
                listed.push(note.clone());
            }
        });
        let report = finish(action).await;
        let processed = bar.length().map_or(0, |_| bar.position());
        bar.finish_and_clear();
        (report.map(|report| Outcome { report, named, listed }), processed)
    }

    fn rejected(&self, verb: Verb, error: awa::Error) -> Failed {
        near_miss::with_fix(error.into(), verb, self)
    }

    fn interrupted<C: Command>(&self, command: &C, error: awa::Error, processed: u64) -> Failed {
        if processed == 0 && error.as_user_error().is_some() {
            return self.rejected(C::VERB, error);
        }
        if processed == 0 && error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
            let advice = "Changing jobs needs the privileges of `awa grants worker --to ROLE`";
            return Failed::from(error).with(advice);
        }
        if let Some(advice) = command.after_interruption() {
            return Failed::from(error).with(&advice);
        }
        if processed == 0 && matches!(self.selection.named(), Some([_])) {
            return error.into();
        }
        let processed = counted(processed, "job");
        let advice = match (self.which.limit, error.is_outcome_unknown()) {
            (None, _) => "run the command again for the rest",
            (Some(_), false) => {
                "subtract them from --limit, and run the command again for the rest"
            }
            (Some(_), true) => {
                "more may be, so check before you run the command again: --limit would select further jobs"
            }
        };
        Failed::from(error)
            .with(&format!("Already processed: {processed}. Those changes are committed; {advice}"))
    }
}

/// The longest line that answers a confirmation.
const ANSWER_BYTES_MAX: u64 = 1_000;

/// Only a script that has passed `--confirm` expects its input to be read.
fn ask(is_requested: bool) -> Result<bool, Failed> {
    if !is_requested && !std::io::stdin().is_terminal() {
        let why =
            "nothing was changed, because there is no terminal to confirm this plan: add --yes";
        return Err(Failed::input(why).with_code(2));
    }
    eprint!("Proceed? [y/N] ");
    let answers = input::decoded(std::io::stdin(), None).take(ANSWER_BYTES_MAX + 1);
    let line = tokio::task::block_in_place(|| answers.lines().next()).transpose();
    let line = line.map_err(|error| Failed::other("read the confirmation", error))?;
    if line.is_none() || !std::io::stdin().is_terminal() {
        std::eprintln!();
    }
    if line.as_ref().is_some_and(|line| line.len() as u64 > ANSWER_BYTES_MAX) {
        let why = format!(
            "the confirmation is longer than {ANSWER_BYTES_MAX} bytes; nothing was changed"
        );
        return Err(Failed::input(why));
    }
    Ok(line.is_some_and(|line| matches!(line.trim().to_lowercase().as_str(), "y" | "yes")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scripts can tell by the exit code whether a job may still run.
    #[test]
    fn the_exit_code_is_that_of_the_job_to_look_at() {
        for (codes, code) in [
            (&[0, NOT_ALLOWED][..], 0),
            (&[NOT_ALLOWED, NOT_ALLOWED], NOT_ALLOWED),
            (&[0, NOT_FOUND, NOT_ALLOWED], NOT_FOUND),
            (&[0, NOT_FOUND, FAILURE], FAILURE),
        ] {
            assert_eq!(exit_code(codes), code, "{codes:?}");
        }
    }
}
