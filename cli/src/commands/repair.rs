//! Retries and discards failed jobs: named ones, or all that match.

mod downstream;
mod steps;

use std::process::ExitCode;

use awa::{
    Client, Effect, JobId, JobState, KeyConflict, RetryFailedOutcome, Selection, TerminalFilter,
};
use serde_json::json;
use serde_json::value::RawValue;

use super::{Done, Place, actions, why_absent};
use crate::draw::thousands;
use crate::options::{Discard, Retry, Which};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::suggest;
use crate::wording::{RetryFailed, add_replayed, counted};

/// A job could not be looked at.
const UNREADABLE: u8 = 1;
/// The most names that a message lists, and the most warnings of one kind.
pub(super) const LISTED_MAX: usize = 10;

pub(super) async fn retry(place: &Place, options: &Retry) -> Done {
    let Retry { which, flag, state, args, downstream, .. } = options;
    let (named, client) = (which.named(*state)?, place.client().await?);
    let jobs = flag.job.map_or(named, |job| vec![JobId(job)]);
    let args = args.clone().map(RawValue::from_string).transpose();
    let args = args.map_err(|why| Failed::input(format!("--args is not valid JSON: {why}")))?;
    let rewinds = options.rewinds();
    match (&jobs[..], args) {
        ([job], args) if which.dry_run && rewinds => {
            steps::plan(place, &client, *job, options, args.as_deref()).await
        }
        ([_], _) if which.dry_run => selected(place, &client, options).await,
        ([job], args) if rewinds || args.is_some() || !downstream => {
            one(place, &client, *job, options, args.as_deref()).await
        }
        _ if rewinds => Err(Failed::input(
            "--forget-failure, --forget-failures, --from-step and --fresh require exactly one job id",
        )),
        // The parser lets --args pass where there are filters.
        (_, Some(_)) => Err(Failed::input("--args requires exactly one job id")),
        (jobs, None) if jobs.is_empty() || which.dry_run => selected(place, &client, options).await,
        (jobs, None) if *downstream => downstream::named(place, &client, jobs).await,
        (jobs, None) => {
            let done = client.retry_failed(TerminalFilter::Jobs(jobs.to_vec())).await?;
            client.flush_notifications().await;
            downstream::warn(&client, &done).await;
            each(place, &client, jobs, "retried", &done.retried, Some(&done)).await
        }
    }
}

/// Retries the jobs that match, or plans any retry that forgets nothing.
async fn selected(
    place: &Place,
    client: &Client,
    Retry { which, state, downstream, .. }: &Retry,
) -> Done {
    let selection = which.selection(client, *state).await?;
    match (selection.states(), downstream) {
        ([JobState::Retryable], true) => {
            return Err(Failed::input("--downstream requires --state failed or cancelled"));
        }
        ([JobState::Retryable], false) => {
            return run_retryable(place, client, which, selection).await;
        }
        _ => {}
    }
    let (jobs, mut conflicts, mut replayed) =
        (client.jobs(selection.clone()), Vec::new(), Vec::new());
    let action =
        if *downstream { jobs.retry_downstream() } else { jobs.retry() }.on_note(|note| match note
            .effect
        {
            Effect::KeyHeld if !which.dry_run => {
                conflicts.push(KeyConflict { job: note.job, holder: note.cause })
            }
            Effect::Replays if place.json && !which.dry_run => {
                replayed.push(json!({ "job": note.job.0, "step": note.detail }))
            }
            _ => {}
        });
    let report = actions::run(place, "Retrying", which, action).await;
    client.flush_notifications().await;
    let report = report?;
    if which.dry_run {
        return if *downstream {
            downstream::would(place, &report)
        } else {
            actions::would(place, "retry", "failed", &report)
        };
    }
    let [retried, matched] =
        [report.changed(), report.matched()].map(|jobs| jobs + report.count(Effect::Revived));
    let matched = matched - report.count(Effect::GivenUp);
    let (pruned, lost) =
        (report.pruned_failed_count().map(u64::cast_signed), report.count(Effect::ArgsMissing));
    let said = RetryFailed::new(
        retried.cast_signed(),
        matched.cast_signed(),
        pruned,
        &conflicts,
        lost.cast_signed(),
    );
    let said = said.map_err(|fault| Failed::other("retry", fault))?;
    let mut text = match (selection.states(), downstream) {
        ([] | [JobState::Failed], false) if matched == 0 => {
            said.sentences() + retryable_hint(client, selection.clone()).await
        }
        _ if matched == 0 && report.matched() > 0 => "Nothing was retried.".to_owned(),
        ([], false) => said.sentences(),
        ([state], false) => said.of_state(*state).sentences(),
        _ => said.of_any_state().sentences(),
    };
    text += &actions::lines(&report, |effect| effect == Effect::Revived);
    let mut value = if place.json { said.to_json() } else { json!({}) };
    if !replayed.is_empty() {
        value["replayed"] = replayed.into();
    }
    actions::print(place, &text, value, &report)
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

/// Retries or rewinds one job, and then what is downstream of it if the options say so.
async fn one(
    place: &Place,
    client: &Client,
    job: JobId,
    options: &Retry,
    args: Option<&RawValue>,
) -> Done {
    let (done, rewound) = if options.rewinds() {
        let rewound = steps::rewind(client, job, options, args).await?;
        (rewound.retry.clone(), Some(rewound))
    } else {
        (steps::keep(client, job, args).await?, None)
    };
    let (mut text, mut json, code) = retried(client, job, &done).await?;
    if let Some(rewound) = &rewound {
        steps::report(rewound, ["Forgot", "Abandoned, but not cancelled"], &mut text, &mut json);
    }
    if !options.downstream {
        if let others @ 1.. = done.retried.len() as i64 - 1 {
            text += &format!(" Also retried {}.", counted(others, "related job"));
        }
        downstream::warn(client, &done).await;
    } else if done.retried.is_empty() {
        let hint = format!("to retry only what is downstream, run `awa retry {job} --downstream`.");
        eprintln!("awa: {}", suggest::in_text(&hint));
    } else {
        let all = downstream::run(place, client, &[job]).await;
        let mut all = all.map_err(|error| error.with(&text))?;
        // A job is in both lists if it has already failed again.
        for job in done.retried {
            if !all.retried.contains(&job) {
                all.retried.push(job);
                all.matched += 1;
            }
        }
        all.replayed.extend(done.replayed);
        all.replayed.sort();
        all.replayed.dedup();
        let (total, counts) = downstream::report(client, &all).await?;
        text += &format!("\nIncluding downstream: {total}");
        for (name, count) in counts.as_object().into_iter().flatten() {
            json[name] = count.clone();
        }
    }
    place.say(&text, &json)?;
    Ok(code)
}

/// Makes retryable jobs available without waiting for their backoff.
async fn run_retryable(
    place: &Place,
    client: &Client,
    which: &Which,
    selection: Selection,
) -> Done {
    let report =
        actions::run(place, "Retrying", which, client.jobs(selection).reschedule(None)).await;
    client.flush_notifications().await;
    let report = report?;
    if which.dry_run {
        return actions::would(place, "run", "retryable", &report);
    }
    let (matched, promoted) = (report.matched(), report.changed());
    let raced = matched - promoted;
    let mut text = format!("Made {} available.", counted(promoted, "retryable job"));
    if raced > 0 {
        text += &format!(" Another {} became due or changed concurrently.", thousands(raced));
    }
    actions::print(
        place,
        &text,
        json!({ "retried": promoted, "matched": matched, "raced": raced }),
        &report,
    )
}

pub(super) async fn discard(place: &Place, options: &Discard) -> Done {
    let Discard { which, flag, state } = options;
    let (jobs, client) = (which.named(*state)?, place.client().await?);
    if let Some(job) = flag.job {
        return discard_by_flag(place, &client, JobId(job)).await;
    }
    if !jobs.is_empty() && !which.dry_run {
        let mut discarded = Vec::new();
        let discard = client.jobs(Selection::ids(jobs.clone())).discard();
        let report = discard
            .on_note(|note| discarded.extend((note.effect == Effect::Changed).then_some(note.job)))
            .await?;
        if report.count(Effect::Stranded) > 0 {
            eprintln!("awa: {}", report.line(Effect::Stranded));
        }
        return each(place, &client, &jobs, "discarded", &discarded, None).await;
    }
    let report = actions::run(
        place,
        "Discarding",
        which,
        client.jobs(which.selection(&client, *state).await?).discard(),
    )
    .await?;
    if which.dry_run {
        return actions::would(place, "discard", "failed", &report);
    }
    let (discarded, matched, noun) =
        (report.changed(), report.matched(), actions::noun(&report, "failed"));
    let text = match matched - discarded {
        _ if matched == 0 => format!("No {noun}s matched; nothing was discarded."),
        0 => format!("Discarded {}.", counted(discarded, &noun)),
        raced => format!(
            "Discarded {} of the {} that matched; {} raced: retried, discarded or pruned by another session.",
            thousands(discarded),
            counted(matched, &noun),
            thousands(raced)
        ),
    };
    let value = json!({ "discarded": discarded, "matched": matched, "raced": matched - discarded });
    let text = text + &actions::lines(&report, |effect| effect == Effect::Stranded);
    place.say(&text, &actions::with_effects(value, &report))?;
    Ok(ExitCode::SUCCESS)
}

/// Handles `--job`. Its `matched` counts only a failed or cancelled job, where an id argument always counts.
async fn discard_by_flag(place: &Place, client: &Client, job: JobId) -> Done {
    let done = client.discard_failed(TerminalFilter::Jobs(vec![job])).await?;
    let (text, code) = if done.discarded.is_empty() {
        left_alone(client, job, "discarded").await?
    } else {
        (format!("Discarded job {job}."), 0)
    };
    place.say(&text, &json!({ "discarded": done.discarded.len(), "matched": done.matched }))?;
    Ok(ExitCode::from(code))
}

/// The answer to a retry of one job: its text, its JSON and the exit code.
async fn retried(
    client: &Client,
    job: JobId,
    done: &RetryFailedOutcome,
) -> Result<(String, serde_json::Value, ExitCode), Failed> {
    client.flush_notifications().await;
    let said = RetryFailed::of(done).map_err(|fault| Failed::other("retry", fault))?;
    let (text, code) = if !done.retried.is_empty() {
        (format!("Retried job {job}."), 0)
    } else if !done.conflicts.is_empty() {
        (said.left(), NOT_ALLOWED)
    } else {
        left_alone(client, job, "retried").await?
    };
    Ok((text, said.to_json(), ExitCode::from(code)))
}

/// The answer for named jobs: a sentence for each, and the numbers of all, which add up.
async fn each(
    place: &Place,
    client: &Client,
    jobs: &[JobId],
    verb: &str,
    done: &[JobId],
    retry: Option<&RetryFailedOutcome>,
) -> Done {
    let conflicts = retry.map_or(&[][..], |retry| &retry.conflicts);
    let (mut text, mut codes) = (Vec::new(), Vec::new());
    for job in jobs {
        let (said, code) = match conflicts.iter().find(|of| of.job == *job) {
            _ if done.contains(job) => (capital(&format!("{verb} job {job}.")), 0),
            Some(conflict) => (RetryFailed::left_one(conflict), NOT_ALLOWED),
            // The others are changed already, and are to be told of.
            None => left_alone(client, *job, verb)
                .await
                .unwrap_or_else(|why| (format!("Job {job} was not {verb}: {why}"), UNREADABLE)),
        };
        text.push(said);
        codes.push(code);
    }
    let with = |wanted: u8| codes.iter().filter(|code| **code == wanted).count();
    let (gone, unreadable) = (with(NOT_FOUND), with(UNREADABLE));
    let mut value = json!({
        "matched": jobs.len(),
        verb: done.len(),
        "conflicts": RetryFailed::conflicts_json(conflicts),
        "not_failed": jobs.len() - done.len() - conflicts.len() - gone - unreadable,
        "not_found": gone,
        "unreadable": unreadable,
    });
    add_replayed(&mut value, retry.map_or(&[], |retry| &retry.replayed));
    place.say(&text.join("\n"), &value)?;
    let code =
        [UNREADABLE, NOT_FOUND, 0, NOT_ALLOWED].into_iter().find(|code| codes.contains(code));
    Ok(ExitCode::from(code.unwrap_or_default()))
}

fn capital(text: &str) -> String {
    let mut rest = text.chars();
    rest.next().map_or_else(String::new, |first| first.to_uppercase().chain(rest).collect())
}

/// The answer and the exit code for a job that is not failed.
async fn left_alone(client: &Client, job: JobId, done: &str) -> Result<(String, u8), Failed> {
    Ok(match client.load(job).await? {
        Some(row) => {
            let why = match row.state {
                // It was not a moment ago, or has failed again since.
                JobState::Failed | JobState::Cancelled => {
                    format!("Job {job} changed state concurrently; check it and try again.")
                }
                JobState::Retryable if done == "retried" => suggest::in_text(&format!(
                    "Job {job} is retryable: only failed and cancelled jobs can be retried. To run it now, use `awa reschedule {job}`."
                )),
                JobState::Scheduled if done == "retried" => suggest::in_text(&format!(
                    "Job {job} is scheduled: only failed and cancelled jobs can be retried. To run it now, use `awa reschedule {job}`. To change its args, cancel it first."
                )),
                state @ (JobState::Available
                | JobState::Scheduled
                | JobState::Retryable
                | JobState::Running
                | JobState::WaitingExternal
                | JobState::Completed) => {
                    format!("Job {job} is {state}: only failed and cancelled jobs can be {done}.")
                }
            };
            (why, NOT_ALLOWED)
        }
        None => (why_absent(client, job).await, NOT_FOUND),
    })
}
