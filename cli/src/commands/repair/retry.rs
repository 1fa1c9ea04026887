//! `awa retry`.

use awa::{Action, Client, Effect, JobId, JobState, PromiseKind, Selection, VerbWording};
use serde_json::json;
use serde_json::value::RawValue;

use super::{conflict, cover_conflicts, each, sentence, steps};
use crate::commands::actions::{Answer, Command, Outcome, Selected, dry_run, noun, would};
use crate::commands::{Done, Invocation, no_such};
use crate::draw::thousands;
use crate::options::Retry;
use crate::options::verbs::Verb;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, is_terminal};
use crate::suggest;
use crate::wording::{RetryFailed, counted};

/// The reasons why a failed or cancelled job is skipped, although it counts as matched.
const MISSED: [Effect; 3] = [Effect::KeyHeld, Effect::ArgsMissing, Effect::Raced];

pub(in crate::commands) async fn retry(invocation: &Invocation, options: &Retry) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    let job = if let Some(&[job]) = selected.selection.named() { Some(job) } else { None };
    if job.is_none() && (options.from_step.is_some() || options.fresh) {
        return Err(Failed::input("--from-step and --fresh require exactly one job id"));
    }
    if job.is_none() && options.args.is_some() {
        return Err(Failed::input("--args requires exactly one job id"));
    }
    let jobs = selected.jobs();
    if selected.selection.states() == [JobState::Retryable] {
        if options.downstream || options.rewinds() {
            let flag = if options.downstream { "--downstream" } else { "forgetting failures" };
            return Err(Failed::input(format!("{flag} requires --state failed or cancelled")));
        }
        return selected.run(jobs.reschedule(None), RunNow).await;
    }
    reject_mixed_states(&selected)?;
    let action = if options.downstream { jobs.retry_downstream() } else { jobs.retry() };
    let action = with_options(action, options)?.period_named(options.which.as_typed());
    let warning = match job {
        // Read first, because the job may store more once it is retried.
        Some(job) if options.args.is_some() && !options.rewinds() => {
            steps::old_values(&selected.client, job).await
        }
        Some(_) | None => None,
    };
    selected.run(action, Retrying { options, job, is_json: invocation.json, warning }).await
}

/// Retryable jobs are rescheduled, which is another action than a retry and has its own plan.
fn reject_mixed_states(Selected { which, selection, .. }: &Selected<'_>) -> Result<(), Failed> {
    let states = selection.states();
    if !states.contains(&JobState::Retryable)
        || !states.iter().all(|state| Verb::Retry.states().contains(state))
    {
        return Ok(());
    }
    let any = selection.clone().in_any_state();
    let finished = states.iter().copied().filter(|state| state.is_terminal());
    let [finished, retryable] =
        [finished.fold(any.clone(), Selection::state), any.state(JobState::Retryable)]
            .map(|jobs| dry_run(Verb::Retry, &jobs, which.limit));
    Err(Failed::input(format!(
        "retryable jobs need a separate command. Start with `{finished}` and `{retryable}`"
    )))
}

fn with_options<'a>(mut action: Action<'a>, options: &Retry) -> Result<Action<'a>, Failed> {
    if let Some(args) = &options.args {
        let args = RawValue::from_string(args.clone());
        action = action
            .args(&args.map_err(|why| Failed::input(format!("--args is not valid JSON: {why}")))?);
    }
    if options.only_selected {
        action = action.only_selected();
    }
    if options.include_abandoned {
        action = action.include_abandoned(true);
    }
    Ok(match &options.from_step {
        Some(step) => action.from_step(step),
        None if options.fresh => action.fresh(),
        None if options.forget_failures => action.forget_failures(),
        None if options.forget_failure.is_empty() => action,
        None => action.forget_failures_of(&options.forget_failure),
    })
}

struct Retrying<'a> {
    options: &'a Retry,
    /// The job, if exactly one is named.
    job: Option<JobId>,
    is_json: bool,
    /// Applies if that job is retried.
    warning: Option<String>,
}

impl Command for Retrying<'_> {
    const VERB: Verb = Verb::Retry;

    fn lists(&self, effect: Effect) -> bool {
        match effect {
            Effect::KeyHeld => !self.options.which.dry_run,
            Effect::Replays => !self.options.which.dry_run && self.is_json,
            Effect::Changed | Effect::Revived | Effect::Forgets | Effect::Abandons => {
                self.rewinds_one()
            }
            _ => false,
        }
    }

    fn later(&self) -> Option<&'static str> {
        Some(if self.options.downstream && is_terminal() {
            "jobs that match later, unless they are downstream of these"
        } else if self.options.downstream {
            "starting points that match later"
        } else {
            "jobs that match later"
        })
    }

    fn plan(&self, plan: &Outcome) -> Answer {
        self.warn(plan);
        let new_args = self.options.args.as_deref().map(crate::commands::shown);
        let edit = new_args.map(|args| format!(" with the new args {args}")).unwrap_or_default();
        let total = format!("Would retry {}{edit}", counted(plan.changes(), "job"));
        if self.rewinds_one() {
            let jobs = plan.all(Effect::Changed).chain(plan.all(Effect::Revived));
            let jobs = Vec::from_iter(jobs.map(|note| note.job.0));
            let json = json!({ "matched": matched(plan), "jobs": jobs });
            let labels = ["Would forget, and so repeat,", "Would abandon, but not cancel"];
            let mut answer = steps::with_forgotten(Answer::new(total + ".", json), plan, labels);
            if (self.options.forget_failures || !self.options.forget_failure.is_empty())
                && let Some(forgotten) = plan.all(Effect::Forgets).next()
            {
                answer.text += &suggest::in_text(&format!(
                    " The handler may have compensated already, for example with a refund: check with `awa show {}`.",
                    forgotten.job
                ));
            }
            return answer;
        }
        if !self.has_roots(plan) {
            let mut answer = would(VerbWording::RETRY, plan);
            if !edit.is_empty() {
                answer.text += &format!(" It would run{edit}.");
            }
            return answer;
        }
        let roots = plan.report.matched() - plan.report.count(Effect::GivenUp);
        let revived = plan.report.count(Effect::Revived);
        let text = match (roots, revived) {
            (0, 1..) => total + ".",
            _ => {
                let noun = noun(VerbWording::RETRY, &plan.report);
                format!("{total}, starting from {}.", counted(roots, &noun))
            }
        };
        Answer::new(text, json!({ "matched": roots + revived, "roots": roots }))
    }

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        self.warn(done);
        let conflicts = Vec::from_iter(done.all(Effect::KeyHeld).map(conflict));
        let total = RetryFailed::new(
            done.changes().cast_signed(),
            matched(done).cast_signed(),
            done.report.pruned_failed_count().map(u64::cast_signed),
            &conflicts,
            done.report.count(Effect::ArgsMissing).cast_signed(),
        );
        let total = total.map_err(|fault| Failed::other("retry", fault))?;
        let has_roots = self.has_roots(done);
        let is_edited = self.options.rewinds() || self.options.args.is_some();
        let mut answer = match done.ids() {
            Some(&[job]) if is_edited || !has_roots => self.one(client, job, total, done).await?,
            Some(roots) if has_roots => from_roots(client, roots, total, done).await,
            Some(jobs) => each(client, jobs, Verb::Retry, done).await,
            None => self.matching(client, total, done).await,
        };
        answer.is_downstream = !self.options.only_selected;
        let replayed =
            done.all(Effect::Replays).map(|it| json!({ "job": it.job.0, "step": it.detail }));
        if done.report.count(Effect::Replays) > 0 {
            answer.json["replayed"] = replayed.collect();
        }
        Ok(answer)
    }
}

fn matched(outcome: &Outcome) -> u64 {
    outcome.changes() + outcome.sum(&MISSED)
}

impl Retrying<'_> {
    const fn rewinds_one(&self) -> bool {
        self.job.is_some() && self.options.rewinds()
    }

    /// Whether the selection only says where to start, so that the answer counts all the retried jobs.
    fn has_roots(&self, outcome: &Outcome) -> bool {
        self.options.downstream || outcome.names_batch()
    }

    fn warn(&self, outcome: &Outcome) {
        if let (Some(warning), 1..) = (&self.warning, outcome.report.changed()) {
            eprintln!("awa: {warning}");
        }
    }

    async fn one(
        &self,
        client: &Client,
        job: JobId,
        total: RetryFailed<'_>,
        done: &Outcome,
    ) -> Result<Answer, Failed> {
        let line = sentence(client, job, Verb::Retry, done).await?;
        let mut answer =
            cover_conflicts(Answer::of_each(vec![line], total.to_json()), &[job], done);
        if self.rewinds_one() {
            answer =
                steps::with_forgotten(answer, done, ["Forgot", "Abandoned, but not cancelled"]);
        }
        if !self.options.downstream {
            if let others @ 1.. = done.report.count(Effect::Revived) {
                answer.text += &format!(" Also retried {}.", counted(others, "related job"));
            }
        } else if done.changes() == 0 {
            let hint =
                format!("to retry only what is downstream, run `awa retry {job} --downstream`.");
            eprintln!("awa: {}", suggest::in_text(&hint));
        } else {
            answer.text += &format!("\nIncluding downstream: {}", total.of_any_state().sentences());
            answer = answer.covering(&MISSED);
        }
        Ok(answer)
    }

    async fn matching(&self, client: &Client, total: RetryFailed<'_>, done: &Outcome) -> Answer {
        let selection = done.report.selection();
        let has_related = self.options.downstream || done.report.count(Effect::Revived) > 0;
        let text = match (selection.states(), has_related) {
            _ if matched(done) == 0 && done.report.matched() > 0 => {
                "Nothing was retried.".to_owned()
            }
            ([] | [JobState::Failed], false) if matched(done) == 0 => {
                total.sentences() + retryable_hint(client, selection.clone()).await
            }
            ([], false) => total.sentences(),
            ([state], false) => total.of_state(*state).sentences(),
            _ => total.of_any_state().sentences(),
        };
        let json = if self.is_json { total.to_json() } else { json!({}) };
        Answer::new(text, json).covering(&MISSED)
    }
}

/// The answer for a downstream retry of named jobs and batches. A pruned job is reported as not found, but is still a valid
/// starting point if it is tracked.
async fn from_roots(
    client: &Client,
    roots: &[JobId],
    total: RetryFailed<'_>,
    done: &Outcome,
) -> Answer {
    let mut lines = Vec::new();
    for &root in roots.iter().filter(|root| done.has(**root, Effect::NotFound)) {
        match client.workflow(root).await.map(|workflow| workflow.own) {
            Ok(Some(own)) if done.changes() > 0 || own.kind == PromiseKind::Batch => continue,
            Ok(_) => {}
            Err(error) => {
                eprintln!("awa: {}", Failed::other("could not check for a result", error))
            }
        }
        lines.push(no_such(root));
    }
    let missing = lines.len() as u64;
    let not_found = done.report.count(Effect::NotFound);
    let code = match (missing, done.has_changes()) {
        (1.., _) => NOT_FOUND,
        (0, false) => NOT_ALLOWED,
        (0, true) => 0,
    };
    lines.push(if matched(done) == 0 && done.has_changes() {
        "No job needed a retry.".to_owned()
    } else {
        total.of_any_state().sentences()
    });
    let mut answer =
        Answer::new(lines.join("\n"), total.to_json()).with_code(code).covering(&MISSED);
    answer.json["not_found"] = not_found.into();
    if missing == not_found { answer.covering(&[Effect::NotFound]) } else { answer }
}

/// Jobs whose attempts fail are retryable, and not failed, until they have none left.
async fn retryable_hint(client: &Client, selection: Selection) -> &'static str {
    if selection.content().reason.is_some() {
        return " A job that no worker could run is not failed: `awa reschedule` runs it now.";
    }
    match client.jobs(selection.in_any_state().state(JobState::Retryable)).list(1).await {
        Ok(found) if found.is_empty() => "",
        Ok(_) => " Retryable jobs match: --state retryable runs them now.",
        Err(error) => {
            eprintln!("awa: {}", Failed::other("could not check for retryable jobs", error));
            ""
        }
    }
}

/// `--state retryable`, which makes jobs available without waiting for their backoff.
struct RunNow;

impl Command for RunNow {
    const VERB: Verb = Verb::Retry;

    fn plan(&self, plan: &Outcome) -> Answer {
        would(VerbWording::RUN_NOW, plan)
    }

    async fn result(&self, _: &Client, done: &Outcome) -> Result<Answer, Failed> {
        let matched = done.report.matched();
        let promoted = done.report.changed();
        let raced = matched - promoted;
        let mut text = VerbWording::RUN_NOW.done(&counted(promoted, "retryable job")) + ".";
        if raced > 0 {
            text += &format!(" Another {} became due or changed concurrently.", thousands(raced));
        }
        let json = json!({ "retried": promoted, "matched": matched, "raced": raced });
        Ok(Answer::new(text, json).covering(&[Effect::Raced]))
    }
}
