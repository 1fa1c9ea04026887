//! Retries and discards failed jobs: named ones, or all that match.

mod downstream;
mod steps;

use std::process::ExitCode;

use awa::{
    Bulk, Client, DiscardOutcome, JobFilter, JobId, JobState, ListFilter, RetryFailedOutcome,
    TerminalFilter,
};
use serde_json::json;
use serde_json::value::RawValue;

use super::{Done, Place, why_absent};
use crate::draw::thousands;
use crate::options::{Discard, Retry, Which};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, instant};
use crate::progress::Unit;
use crate::suggest;
use crate::wording::{RetryFailed, add_replayed, counted};

/// A job could not be looked at.
const UNREADABLE: u8 = 1;
/// The most names that a message lists, and the most warnings of one kind.
pub(super) const LISTED_MAX: usize = 10;

pub(super) async fn retry(place: &Place, options: &Retry) -> Done {
    let Retry { which, flag, state, args, downstream, .. } = options;
    let client = place.client().await?;
    let jobs = flag.job.map_or_else(|| which.named(), |job| vec![JobId(job)]);
    let args = args.clone().map(RawValue::from_string).transpose();
    let args = args.map_err(|why| Failed::input(format!("--args is not valid JSON: {why}")))?;
    let rewinds = options.rewinds();
    match (&jobs[..], args) {
        ([job], args) if rewinds || args.is_some() || !downstream => {
            one(place, &client, *job, options, args.as_deref()).await
        }
        _ if rewinds => Err(Failed::input(
            "--forget-failure, --from-step and --fresh require exactly one job id",
        )),
        // The parser lets --args pass where there are filters.
        (_, Some(_)) => Err(Failed::input("--args requires exactly one job id")),
        ([], None) if *downstream && *state == JobState::Retryable => {
            Err(Failed::input("--downstream requires --state failed or cancelled"))
        }
        ([], None) if *downstream => downstream::matching(place, &client, which, *state).await,
        (jobs, None) if *downstream => downstream::named(place, &client, jobs).await,
        ([], None) if *state == JobState::Retryable => run_retryable(place, &client, which).await,
        ([], None) => {
            let jobs = selected(which, &client).await?;
            let again = client.retry_failed(in_state(*state, jobs.clone()));
            if which.dry_run {
                return would(place, "retry", *state, limited(which, again), &jobs, LATER).await;
            }
            let count = client.retry_failed(in_state(*state, jobs.clone()));
            let done = followed(place, "Retrying", which, count, again).await?;
            client.flush_notifications().await;
            downstream::warn(&client, &done).await;
            let said = RetryFailed::of(&done).map_err(|fault| Failed::other("retry", fault))?;
            let mut text = said.of_state(*state).sentences();
            if done.matched == 0 && *state == JobState::Failed {
                text += retryable_hint(&client, which, jobs).await;
            }
            place.say(&text, &said.to_json())?;
            Ok(ExitCode::SUCCESS)
        }
        (jobs, None) => {
            let done = client.retry_failed(TerminalFilter::Jobs(jobs.to_vec())).await?;
            client.flush_notifications().await;
            downstream::warn(&client, &done).await;
            each(place, &client, jobs, "retried", &done.retried, Some(&done)).await
        }
    }
}

/// Jobs whose attempts fail are retryable, and not failed, until they have none left.
async fn retryable_hint(client: &Client, which: &Which, jobs: JobFilter) -> &'static str {
    let filter = ListFilter { jobs, ..ListFilter::newest(JobState::Retryable, 1) };
    match client.list_matching(filter, &which.conditions.content()).await {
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
        steps::report(rewound, &mut text, &mut json);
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
async fn run_retryable(place: &Place, client: &Client, which: &Which) -> Done {
    let jobs = selected(which, client).await?;
    let run = || client.run_retryable_now(jobs.clone());
    if which.dry_run {
        let (state, later) = (JobState::Retryable, "are enqueued later");
        return would(place, "run", state, limited(which, run()), &jobs, later).await;
    }
    let done = followed(place, "Retrying", which, run(), run()).await;
    client.flush_notifications().await;
    let awa::RunNowOutcome { matched, promoted, .. } = done?;
    let raced = matched - promoted;
    let mut text = format!("Made {} available.", counted(promoted, "retryable job"));
    if raced > 0 {
        text += &format!(" Another {} became due or changed concurrently.", thousands(raced));
    }
    place.say(&text, &json!({ "retried": promoted, "matched": matched, "raced": raced }))?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn discard(place: &Place, options: &Discard) -> Done {
    let Discard { which, flag, state } = options;
    let client = place.client().await?;
    if let Some(job) = flag.job {
        return discard_by_flag(place, &client, JobId(job)).await;
    }
    let jobs = which.named();
    if !jobs.is_empty() {
        let done = client.discard_failed(TerminalFilter::Jobs(jobs.clone())).await?;
        return each(place, &client, &jobs, "discarded", &done.discarded, None).await;
    }
    let jobs = selected(which, &client).await?;
    let discard = client.discard_failed(in_state(*state, jobs.clone()));
    if which.dry_run {
        return would(place, "discard", *state, limited(which, discard), &jobs, LATER).await;
    }
    let count = client.discard_failed(in_state(*state, jobs));
    let DiscardOutcome { discarded, matched, .. } =
        followed(place, "Discarding", which, count, discard).await?;
    let discarded = discarded.len() as i64;
    let text = match matched - discarded {
        _ if matched == 0 => format!("No {state} jobs matched; nothing was discarded."),
        0 => format!("Discarded {}.", counted(discarded, &format!("{state} job"))),
        raced => format!(
            "Discarded {} of the {} that matched; {} raced: retried, discarded or pruned by another session.",
            thousands(discarded),
            counted(matched, &format!("{state} job")),
            thousands(raced)
        ),
    };
    let value = json!({ "discarded": discarded, "matched": matched, "raced": matched - discarded });
    place.say(&text, &value)?;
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

/// The conditions of the options. Without --until they hold until now: jobs that come to match later are left alone.
pub(super) async fn selected(which: &Which, client: &Client) -> Result<JobFilter, Failed> {
    let mut jobs = which.conditions.filter(client).await?;
    if jobs.until.is_none() {
        jobs.until = Some(client.database_time().await?);
    }
    Ok(jobs)
}

/// Failed or cancelled jobs; the options take no other state.
fn in_state(state: JobState, jobs: JobFilter) -> TerminalFilter {
    if state == JobState::Cancelled {
        TerminalFilter::Cancelled(jobs)
    } else {
        TerminalFilter::Failed(jobs)
    }
}

/// Jobs that a later retry or discard with the same --until doesn't take.
pub(super) const LATER: &str = "match later";

/// The change, with the group and the limit of the options.
pub(super) fn limited<'a, Out: 'a>(which: &Which, change: Bulk<'a, Out>) -> Bulk<'a, Out> {
    let change = change.matching(which.conditions.content());
    match which.limit {
        Some(limit) => change.limit(limit),
        None => change,
    }
}

/// Answers a dry run with the number of jobs that match, and with the time that leaves out `later` ones in the command that follows.
pub(super) async fn would<Out>(
    place: &Place,
    verb: &str,
    state: impl std::fmt::Display,
    change: Bulk<'_, Out>,
    jobs: &JobFilter,
    later: &str,
) -> Done {
    let matched = change.count().await?;
    let until = jobs.until.map(instant);
    let mut text = format!("Would {verb} {}.", counted(matched, &format!("{state} job")));
    if let (Some(until), 1..) = (&until, matched) {
        text += &format!(" Pass --until {until} to exclude jobs that {later}.");
    }
    place.say(&text, &json!({ "matched": matched, "until": until, "dry_run": true }))?;
    Ok(ExitCode::SUCCESS)
}

/// Runs a change with a progress bar. A person who watches it sees how many jobs there are, so they are counted first.
pub(super) async fn followed<'a, Out: 'a>(
    place: &Place,
    what: &'static str,
    which: &Which,
    count: Bulk<'a, Out>,
    change: Bulk<'a, Out>,
) -> Result<Out, Failed> {
    let (count, change) = (limited(which, count), limited(which, change));
    let length = if place.progress.is_shown() { Some(count.count().await?) } else { None };
    let bar = place.progress.bar(what, length, Unit::Jobs);
    let moves = bar.clone();
    let done = change.on_progress(move |jobs| moves.set_position(jobs)).await;
    let reached = bar.position();
    bar.finish_and_clear();
    done.map_err(|error| {
        if reached == 0 && error.as_user_error().is_some() {
return error.into();
}
        let reached = counted(reached, "job");
        Failed::from(error).with(&format!(
            "Already processed: {reached}. Those changes are committed; run the command again for the rest"
        ))
    })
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
