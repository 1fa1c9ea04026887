//! `awa rerun`. Its jobs stay completed and keep matching, so repeating it is safe only with the same token.

use std::hash::{BuildHasher as _, RandomState};

use awa::{Client, Effect, JobId, Selection, VerbWording};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use super::actions::{Answer, Command, Outcome, Selected, does_not_apply, retention_line, would};
use super::{Done, Invocation, why_absent};
use crate::draw::shown_lines;
use crate::options::Rerun;
use crate::options::select::needs_all;
use crate::options::verbs::Verb;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, is_terminal};
use crate::suggest;
use crate::wording::counted;

/// The most new jobs that a terminal lists for a selection of terms.
const LISTED_MAX: usize = 20;

pub(super) async fn rerun(invocation: &Invocation, options: &Rerun) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    let jobs = with_cutoff(&selected).await?;
    let random = || format!("{:016x}", RandomState::new().hash_one(std::process::id()));
    let token = options.token.clone().unwrap_or_else(random);
    let resumption = resumption(&selected, &jobs, &token);
    let action = selected.client.jobs(jobs).rerun().rerun_token(&token);
    selected.run(action, Rerunning { selected: &selected, options, resumption }).await
}

/// Fixes the period, so that the command that finishes this rerun selects the same jobs.
async fn with_cutoff(selected: &Selected<'_>) -> Result<Selection, Failed> {
    let typed = &selected.selection;
    if typed.named().is_some() {
        return Ok(typed.clone());
    }
    let now = selected.client.database_time().await?;
    let jobs = typed.clone().at(now);
    let [_, until] = jobs.period();
    let cutoff = until.map_or(now, |until| until.min(now));
    Ok(jobs.until(cutoff))
}

/// How to finish this rerun without duplicates.
fn resumption(
    Selected { invocation, which, .. }: &Selected<'_>,
    jobs: &Selection,
    token: &str,
) -> String {
    let command = suggest::on_jobs("rerun", jobs);
    let all = if needs_all(jobs) { " --all" } else { "" };
    // After a prune, the same limit would reach further jobs, so that plan needs another review.
    let consent = which
        .limit
        .map_or_else(|| "--yes".to_owned(), |limit| format!("--limit={limit} --confirm"));
    let token = shown_lines(&suggest::word(token));
    let url = if invocation.url.is_some() { ", with the same --database-url" } else { "" };
    format!("finish it by running `{command}{all} {consent} --token={token}` within 24 hours{url}")
}

struct Rerunning<'a> {
    selected: &'a Selected<'a>,
    options: &'a Rerun,
    resumption: String,
}

impl Command for Rerunning<'_> {
    const VERB: Verb = Verb::Rerun;

    fn asks(&self) -> bool {
        !self.options.yes && self.selected.selection.named().is_none()
    }

    fn lists(&self, effect: Effect) -> bool {
        matches!(effect, Effect::Changed | Effect::AlreadyRerun) && !self.options.which.dry_run
    }

    fn later(&self) -> Option<&'static str> {
        Some("jobs that complete later")
    }

    fn plan(&self, plan: &Outcome) -> Answer {
        let mut answer = would(VerbWording::RERUN, plan);
        if plan.changes() > 0 && self.options.token.is_none() {
            answer.text += " Each gets a new job, even if it has been rerun before.";
        }
        answer
    }

    async fn prepare(&mut self, _: &Client) -> Result<(), Failed> {
        for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
            let mut signals = signal(kind).map_err(|e| Failed::other("listen for signals", e))?;
            let advice = self.after_interruption().unwrap_or_default();
            tokio::spawn(async move {
                if signals.recv().await.is_some() {
                    eprintln!("\nawa: interrupted. {advice}.");
                    std::process::exit(128 + kind.as_raw_value());
                }
            });
        }
        // A process that is killed, or loses its terminal, cannot print this afterwards.
        if self.selected.invocation.progress.is_told() && self.selected.selection.named().is_none()
        {
            eprintln!("awa: if this rerun is interrupted, {}.", self.resumption);
        }
        Ok(())
    }

    fn after_interruption(&self) -> Option<String> {
        let risk = "Some new jobs may already be enqueued, and another rerun would duplicate them";
        Some(format!("{risk}. Instead, {}", self.resumption))
    }

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        let repeated = done.report.count(Effect::AlreadyRerun);
        let copies = done.all(Effect::AlreadyRerun).chain(done.all(Effect::Changed));
        let copies =
            copies.filter_map(|it| Some(json!({ "job": it.cause?.0, "rerun_of": it.job.0 })));
        let json = json!({
            "matched": done.report.matched(),
            "enqueued": done.report.changed(),
            "repeated": repeated,
            "jobs": if self.selected.invocation.json { copies.collect() } else { Value::Null },
        });
        let Some(jobs) = done.ids() else {
            let mut text = self.total(done);
            if done.report.count(Effect::KeyHeld) > 0 {
                text += &format!(
                    "\nThis rerun skipped jobs whose keys are held. When those keys are free, {}.",
                    self.resumption
                );
            }
            return Ok(Answer::new(text, json));
        };
        let mut lines = Vec::new();
        for &job in jobs {
            lines.push(sentence(client, job, done).await);
        }
        Ok(Answer::of_each(lines, json).covering(&[Effect::AlreadyRerun]))
    }
}

impl Rerunning<'_> {
    fn total(&self, done: &Outcome) -> String {
        let changed = done.report.changed();
        let mut lines = match (done.report.matched(), changed) {
            (0, _) => {
                let retention = retention_line(&done.report).unwrap_or_default();
                return format!("No completed jobs matched; nothing was rerun.\n{retention}");
            }
            (_, 0) => return "Nothing was rerun.".to_owned(),
            _ => vec![format!("Enqueued {}:", counted(changed, "new job"))],
        };
        let copies = done.all(Effect::Changed).filter_map(|note| Some((note.cause?, note.job)));
        let copies = Vec::from_iter(copies);
        let shown = if is_terminal() { copies.len().min(LISTED_MAX) } else { copies.len() };
        let (listed, rest) = copies.split_at(shown);
        lines.extend(listed.iter().map(|(new, old)| format!("  job {new}, a rerun of job {old}")));
        if let Some((last, _)) = rest.last() {
            lines.push(format!(
                "  and {}, up to job {last}",
                counted(rest.len() as u64, "more job")
            ));
        }
        if self.options.token.is_none() {
            let warning =
                "The completed jobs still match: repeating this command would rerun them again.";
            lines.push(warning.to_owned());
        }
        lines.join("\n")
    }
}

/// The sentence and the exit code for a named job.
async fn sentence(client: &Client, job: JobId, done: &Outcome) -> (String, u8) {
    if let Some(new) = done.note(job, Effect::Changed).and_then(|note| note.cause) {
        (format!("Enqueued job {new}, a rerun of job {job}."), 0)
    } else if let Some(note) = done.note(job, Effect::AlreadyRerun) {
        let how = note.cause.map_or("enqueued".to_owned(), |new| format!("rerun as job {new}"));
        (format!("Job {job} was already {how} with this token."), 0)
    } else if done.has(job, Effect::NotFound) {
        (why_absent(client, job).await, NOT_FOUND)
    } else if let Some(state) = done.wrong_state(job) {
        (does_not_apply(VerbWording::RERUN, job, state), NOT_ALLOWED)
    } else {
        (format!("Job {job} was not rerun."), NOT_ALLOWED)
    }
}
